using System.Reflection;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>
/// Compares the schema for <c>appsettings.json</c> with the options and their XML documentation. To update the schema, run this test
/// with the environment variable <c>UPDATE_SNAPSHOTS=1</c>.
/// </summary>
public sealed partial class ConfigurationSchemaTests
{
    private static readonly JsonSerializerOptions s_json = new()
    {
        WriteIndented = true,
        NewLine = "\n",
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    [Fact]
    public void Schema_describes_every_option_that_configuration_can_set()
    {
        var path = Path.Combine(Repository.Root, "src", "AspNetCore", "ConfigurationSchema.json");
        var expected = CreateSchema().ToJsonString(s_json) + "\n";
        if (Environment.GetEnvironmentVariable("UPDATE_SNAPSHOTS") == "1")
        {
            File.WriteAllText(path, expected);
        }

        Assert.True(expected == File.ReadAllText(path), $"{path} is outdated. Run this test with UPDATE_SNAPSHOTS=1.");
    }

    private static JsonObject CreateSchema()
    {
        var redis = SectionOf(typeof(RedisCoordinationSettings), typeof(RedisCoordinationOptions));
        redis["properties"]!["DurableWriter"] = SectionOf(InternalTypeBeside<RedisCoordinationOptions>("DurableWriterOptions"));
        redis["properties"]!["Health"] = SectionOf(InternalTypeBeside<RedisCoordinationOptions>("ServerHealthOptions"));

        // Any other name is a deployment, which has the same options.
        redis["additionalProperties"] = new JsonObject { ["$ref"] = "#/properties/Redis" };

        var consumer = SectionOf(typeof(ConsumerGroupOptions));
        consumer["properties"]!["Health"] = SectionOf(InternalTypeBeside<RedisCoordinationSettings>("ConsumerHealthOptions"));

        // Any other name is a consumer group, which has the same options.
        consumer["additionalProperties"] = new JsonObject { ["$ref"] = "#/properties/Consumer" };
        return new JsonObject
        {
            ["type"] = "object",
            ["properties"] = new JsonObject { ["Redis"] = redis, ["Consumer"] = consumer },
        };
    }

    private static Type InternalTypeBeside<T>(string name)
        => typeof(T).Assembly.GetType($"{typeof(T).Namespace}.{name}", throwOnError: true)!;

    private static JsonObject SectionOf(params Type[] types)
    {
        var properties = new JsonObject();
        foreach (var property in types.SelectMany(type => type.GetProperties()).OrderBy(p => p.Name, StringComparer.Ordinal))
        {
            var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
            if (property.GetSetMethod() is not null && SchemaOf(type) is { } schema)
            {
                schema["description"] = SummaryOf(property);
                properties[property.Name] = schema;
            }
        }

        return new JsonObject { ["type"] = "object", ["properties"] = properties };
    }

    /// <summary>Returns null for a type that only code can set, such as a callback.</summary>
    private static JsonObject? SchemaOf(Type type)
    {
        if (type.IsEnum)
        {
            return new JsonObject { ["enum"] = JsonSerializer.SerializeToNode(Enum.GetNames(type)) };
        }

        if (type == typeof(TimeSpan))
        {
            return new JsonObject { ["type"] = "string", ["pattern"] = @"^(\d+\.)?([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,7})?$" };
        }

        var name = Type.GetTypeCode(type) switch
        {
            TypeCode.Boolean => "boolean",
            TypeCode.Int32 or TypeCode.Int64 => "integer",
            TypeCode.Double => "number",
            TypeCode.String => "string",
            _ => null,
        };
        return name is null ? null : new JsonObject { ["type"] = name };
    }

    private static string SummaryOf(PropertyInfo property)
    {
        var type = property.DeclaringType!;
        var summary = XDocument.Load(Path.ChangeExtension(type.Assembly.Location, ".xml"))
            .Descendants("member")
            .Single(member => member.Attribute("name")!.Value == $"P:{type.FullName}.{property.Name}")
            .Element("summary")!;
        foreach (var reference in summary.Descendants("see").ToList())
        {
            var target = reference.FirstAttribute!.Value;
            reference.ReplaceWith(target.Split('(', '`')[0].Split('.')[^1]);
        }

        return WhiteSpace().Replace(summary.Value, " ").Trim();
    }

    [GeneratedRegex(@"\s+")]
    private static partial Regex WhiteSpace();
}
