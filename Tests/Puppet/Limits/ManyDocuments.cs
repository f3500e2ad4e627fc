using System.Globalization;
using System.Reflection;
using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Puppet.Limits;

public enum DocumentRelease
{
    First,
    AddedDefault,
    OtherIndex,
    OtherProperty,
}

/// <summary>A service with up to 225 record types, which are named doc0 and so on. Each has one index.</summary>
public static class ManyDocuments
{
    public const string Service = "Documents";

    // Each pair of these makes another class.
    private static readonly Type[] s_marks =
    [
        typeof(int), typeof(long), typeof(byte), typeof(short), typeof(char), typeof(bool), typeof(float), typeof(double),
        typeof(uint), typeof(ulong), typeof(ushort), typeof(sbyte), typeof(decimal), typeof(Guid), typeof(string),
    ];

    private interface IDocument
    {
        string City { get; }
    }

    /// <summary>Arguments: <c>CONNECTION TYPES RELEASE</c>. Starts a release, and prints whether it was admitted.</summary>
    public static async Task RunAsync(string[] arguments)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = arguments[0];
        builder.Logging.AddSimpleConsole();
        var redis = builder.Services.AddRedisCoordinationCore().Configure(options => options.ApplicationName = Service);
        Declare(redis, int.Parse(arguments[1], CultureInfo.InvariantCulture), Enum.Parse<DocumentRelease>(arguments[2]));
        using var host = builder.Build();
        try
        {
            await host.StartAsync();
            Console.WriteLine($"admitted with a heap of {GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / (1024 * 1024)} MB");
            await host.StopAsync();
        }
        catch (ReleaseRefusedException refusal)
        {
            Console.WriteLine($"refused for {refusal.Differences.Count} differences");
        }
    }

    public static void Declare(RedisCoordinationBuilder redis, int types, DocumentRelease release)
    {
        var definition = release switch
        {
            DocumentRelease.AddedDefault => typeof(WiderDocument<>),
            DocumentRelease.OtherProperty => typeof(RenamedDocument<>),
            _ => typeof(Document<>),
        };
        for (var number = 0; number < types; number++)
        {
            var type = definition.MakeGenericType(MarkOf(number));
            Call(nameof(DeclareOne), type, redis, $"doc{number}", release == DocumentRelease.OtherIndex);
        }
    }

    public static async Task WriteAsync(IRedisStore store, int types, int recordsOfType, int bytes)
    {
        for (var number = 0; number < types; number++)
        {
            await (Task)Call(nameof(WriteOneAsync), MarkOf(number), store, recordsOfType, new string('x', bytes))!;
        }
    }

    private static Type MarkOf(int number)
        => typeof(Tuple<,>).MakeGenericType(s_marks[number / s_marks.Length], s_marks[number % s_marks.Length]);

    private static object? Call(string name, Type type, params object[] arguments)
    {
        var method = typeof(ManyDocuments).GetMethod(name, BindingFlags.NonPublic | BindingFlags.Static)!;
        return method.MakeGenericMethod(type).Invoke(null, arguments);
    }

    private static void DeclareOne<T>(RedisCoordinationBuilder redis, string name, bool ignoresCase)
        where T : class, IDocument
    {
        var byCity = new RecordIndex<T, string>("by-city", document => ignoresCase ? document.City.ToUpperInvariant() : document.City);
        redis.Record<T>(record => record.Name(name).Index(byCity));
    }

    private static async Task WriteOneAsync<TMark>(IRedisStore store, int count, string body)
    {
        var options = new RedisTransactionOptions { Timeout = TimeSpan.FromMinutes(1) };
        for (var number = 0; number < count; number++)
        {
            await store.WriteAsync(tx => tx.Set($"d{number}", new Document<TMark>("Oslo", body)), options);
        }
    }

    private sealed record Document<TMark>(string City, string Body) : IDocument;

    private sealed record WiderDocument<TMark>(string City, string Body, int Stars = 0) : IDocument;

    private sealed record RenamedDocument<TMark>(string City, string Text) : IDocument;
}
