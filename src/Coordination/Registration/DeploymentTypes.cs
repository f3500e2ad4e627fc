namespace AspireRedis.Coordination;

/// <summary>The record, event and message types of one deployment, and the options that they come from.</summary>
internal sealed class DeploymentTypes
{
    public DeploymentTypes(RedisCoordinationOptions options)
    {
        var json = options.SerializerOptions;
        var handledEvents = options.Handlers.Select(handler => handler.Event);

        Options = options;
        Records = new RecordTypes(options.Records, PolicyOf, json, options.Events.Values.Select(events => events.Stream));
        Events = new EventTypes(options.Events, json, options.StreamRetentionPeriod, handledEvents, options.BaggageKeys);
        Channels = new ChannelTypes(options.Channels, json) { BaggageKeys = options.BaggageKeys };

        foreach (var record in options.Records.Values)
        {
            // This refuses a history that could be written but not read.
            _ = record.Fold?.EventTypesIn(Events);
        }
    }

    public RedisCoordinationOptions Options { get; }

    public RecordTypes Records { get; }

    public EventTypes Events { get; }

    public ChannelTypes Channels { get; }

    public static RecordPolicy PolicyOf(RecordDeclaration declaration)
    {
        if (declaration.IsOfLibrary)
        {
            return JobRecordPolicy.Instance;
        }

        return declaration.Projected.Count > 0 ? RowPolicy.Instance : RecordPolicy.OfApplication;
    }
}
