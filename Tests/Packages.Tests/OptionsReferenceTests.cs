using System.Collections;
using System.Globalization;
using System.Reflection;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Regions;

namespace AspireRedis.Packages.Tests;

/// <summary>Compares the tables in <c>docs/reference/options.md</c> with the options and their defaults.</summary>
public sealed class OptionsReferenceTests
{
    private static readonly Assembly[] s_packages =
    [
        typeof(LeaseOptions).Assembly,
        typeof(IdempotencyOptions).Assembly,
        typeof(StepOptions).Assembly,
        typeof(OutboxOptions).Assembly,
        typeof(RegionOptions).Assembly,
    ];

    // These classes are internal, so the page names their sections of the configuration.
    private static readonly Dictionary<string, string> s_classOfSection = new()
    {
        ["Redis:DurableWriter"] = "DurableWriterOptions",
        ["Redis:Health"] = "ServerHealthOptions",
        ["Consumer:Health"] = "ConsumerHealthOptions",
    };

    // These properties contain further options, so the page describes them in its text.
    private static readonly string[] s_nested = [nameof(RedisJobOptions.Lease), nameof(RedisCoordinationOptions.SerializerOptions)];

    [Fact]
    public void Each_table_has_all_options_of_its_class_with_their_defaults()
    {
        var tables = ReadTables();

        Assert.NotEmpty(tables);
        Assert.All(tables, table => Assert.Equal(DefaultsOf(table.Key).Order(), table.Value.Order()));
    }

    [Fact]
    public void Each_public_class_of_options_has_a_table()
    {
        var classes = s_packages.SelectMany(package => package.GetExportedTypes())
            .Where(type => type.Name.EndsWith("Options", StringComparison.Ordinal) || type.IsSubclassOf(typeof(RedisRateLimit)))
            .Where(type => !type.IsAbstract)
            .Select(type => type.Name);

        Assert.Empty(classes.Except(ReadTables().Keys));
    }

    /// <summary>Returns a text such as <c>Ttl = 10 s</c> for each documented option, by the name of its class.</summary>
    private static Dictionary<string, List<string>> ReadTables()
    {
        var page = File.ReadAllText(Path.Combine(Repository.Root, "docs", "reference", "options.md"));
        var tables = new Dictionary<string, List<string>>();
        foreach (var table in page.Split("\n\n").Where(paragraph => paragraph.StartsWith('|')))
        {
            var rows = table.Split('\n').Select(CellsOf).ToList();
            var defaults = rows.Skip(2).SelectMany(row => row[0].Split(", ").Select(option => $"{option} = {row[1]}")).ToList();
            foreach (var title in rows[0][0].Split(", "))
            {
                tables.Add(s_classOfSection.GetValueOrDefault(title, title), defaults);
            }
        }

        return tables;
    }

    private static string[] CellsOf(string row)
        => row.Replace("`", "", StringComparison.Ordinal).Trim('|').Split('|', StringSplitOptions.TrimEntries);

    private static IEnumerable<string> DefaultsOf(string className)
    {
        var type = className switch
        {
            nameof(EventOptions) => typeof(EventOptions<object>),
            nameof(RedisRateLimit) => typeof(ConcurrencyLimit),
            _ => s_packages.SelectMany(package => package.GetTypes()).Single(candidate => candidate.Name == className),
        };
        var options = Activator.CreateInstance(type);

        // The options that all rate limits share have a table of their own.
        var isSharedTable = className == nameof(RedisRateLimit);
        return type.GetProperties(BindingFlags.Public | BindingFlags.Instance)
            .Where(property => (property.DeclaringType == typeof(RedisRateLimit)) == isSharedTable)
            .Where(property => !s_nested.Contains(property.Name))
            .Select(property => $"{property.Name} = {DefaultOf(property, options)}");
    }

    private static string DefaultOf(PropertyInfo property, object? options)
    {
        if (property.IsDefined(typeof(RequiredMemberAttribute)))
        {
            return "required";
        }

        return property.GetValue(options) switch
        {
            null => "null",
            bool isOn => isOn ? "true" : "false",
            TimeSpan time => Format(time),
            TimeZoneInfo zone => zone.Id,
            StartPosition position when position == StartPosition.Beginning => nameof(StartPosition.Beginning),
            IEnumerable items when !items.Cast<object>().Any() => "empty",
            Enum member => member.ToString(),
            var value => string.Create(CultureInfo.InvariantCulture, $"{value:#,0.###}"),
        };
    }

    private static string Format(TimeSpan time) => time switch
    {
        _ when time == Timeout.InfiniteTimeSpan => "infinite",
        { Ticks: 0 } => "0",
        { TotalDays: > 1 } => FormattableString.Invariant($"{time.TotalDays} days"),
        { TotalHours: >= 1 } => FormattableString.Invariant($"{time.TotalHours} h"),
        { TotalMinutes: >= 1 } => FormattableString.Invariant($"{time.TotalMinutes} min"),
        { TotalSeconds: >= 1 } => FormattableString.Invariant($"{time.TotalSeconds} s"),
        _ => FormattableString.Invariant($"{time.TotalMilliseconds} ms"),
    };
}
