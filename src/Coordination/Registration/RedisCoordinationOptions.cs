using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// The options of one Redis deployment. In a host, the configuration section <c>Redis</c> overrides them.
/// </summary>
public sealed class RedisCoordinationOptions
{
    /// <summary>
    /// Gets or sets the name under which Redis keeps the idempotency keys, the configured rate limits, the reports and the releases of this
    /// service. Keep it when you rename the project. The default is null.
    /// </summary>
    /// <remarks>
    /// Without it, a service that declares data or an idempotent endpoint does not start, and the commits of any other throw an
    /// <see cref="InvalidOperationException"/>. Locks, rate limits, channels and tests in memory then use the host's name.
    /// </remarks>
    public string? ApplicationName { get; set; }

    /// <summary>
    /// Gets or sets the default durability of transactions, scripts and handlers. The default is null, which means
    /// <see cref="Coordination.Durability.Replica"/> if there are Sentinels, or this instance knows of a replica, and
    /// otherwise <see cref="Coordination.Durability.Memory"/>.
    /// </summary>
    /// <remarks>
    /// Behind a single address, set it in production. Redis remembers that its primary has had a replica only until that
    /// primary restarts or is replaced.
    /// </remarks>
    public Durability? Durability { get; set; }

    /// <summary>Gets or sets the default for <see cref="EventOptions.RetentionPeriod"/>, which is 7 days.</summary>
    public TimeSpan StreamRetentionPeriod { get; set; } = TimeSpan.FromDays(7);

    /// <summary>
    /// Gets the keys of the W3C baggage that events and channel messages carry to their handlers. The default is none.
    /// </summary>
    /// <remarks>ASP.NET Core accepts baggage from any visitor, and a history keeps it until you delete the record.</remarks>
    public ISet<string> BaggageKeys { get; } = new HashSet<string>(StringComparer.Ordinal);

    /// <summary>
    /// Gets the JSON options of records, events and channel messages. By default, names are in camel case, fields are
    /// included, and enums are written as names. For source-generated JSON, add your context to
    /// <see cref="JsonSerializerOptions.TypeInfoResolverChain"/>.
    /// </summary>
    public JsonSerializerOptions SerializerOptions { get; } = new(JsonSerializerDefaults.Web)
    {
        IncludeFields = true,
        NumberHandling = JsonNumberHandling.Strict,
    };

    /// <summary>
    /// Gets or sets a value indicating whether the host starts with a warning, instead of a <see cref="ReleaseRefusedException"/>.
    /// The default is null, which means true only in the environment Development.
    /// </summary>
    public bool? ReleaseCheckOnlyWarns { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the host runs only the release check. It then prints the verdict, writes nothing, and
    /// ends the process with exit code 0 if the release would be admitted, and otherwise with 1. Default false.
    /// </summary>
    public bool ExitAfterReleaseCheck { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether Redis may have another eviction policy than noeviction. Default false. Set it only if
    /// your vendor cannot turn eviction off, and keep the data well below the limit of the memory.
    /// </summary>
    public bool AllowEviction { get; set; }

    internal ReleaseDeclaration Release { get; } = new();

    internal Action<StackExchange.Redis.ConfigurationOptions>? ConfigureConnection { get; set; }

    internal Dictionary<Type, RecordDeclaration> Records { get; } = [];

    internal Dictionary<Type, EventOptions> Events { get; } = [];

    internal Dictionary<Type, RedisChannelOptions> Channels { get; } = [];

    internal List<HandlerRegistration> Handlers { get; } = [];

    /// <summary>Checks the options, and completes the JSON options.</summary>
    internal void Complete()
    {
        ApplicationName = string.IsNullOrWhiteSpace(ApplicationName) ? null : ApplicationName.Trim();
        InputLimits.CheckName(ApplicationName, "The ApplicationName");
        if (ApplicationName?.Any(char.IsControl) == true)
        {
            throw new InvalidOperationException("The ApplicationName must not contain a tab, a line break or another control character.");
        }

        OptionRange.CheckDefined(Durability);
        OptionRange.Check(StreamRetentionPeriod, TimeSpan.Zero, TimeSpan.MaxValue);
        if (SerializerOptions.IsReadOnly)
        {
            return;
        }

        SerializerOptions.TypeInfoResolverChain.Add(new DefaultJsonTypeInfoResolver());
        SerializerOptions.Converters.Add(new EnumNames());
        SerializerOptions.MakeReadOnly();
    }

    /// <summary>
    /// Writes enums as names, unless they have a converter of their own. Numbers would change when a member is
    /// inserted.
    /// </summary>
    private sealed class EnumNames : JsonConverterFactory
    {
        public override bool CanConvert(Type typeToConvert)
            => typeToConvert.IsEnum && !typeToConvert.IsDefined(typeof(JsonConverterAttribute), inherit: false);

        public override JsonConverter? CreateConverter(Type typeToConvert, JsonSerializerOptions options)
            => new JsonStringEnumConverter().CreateConverter(typeToConvert, options);
    }
}
