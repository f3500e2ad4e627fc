using AspireRedis.Coordination.Streams.Consuming;

namespace AspireRedis.Coordination;

/// <summary>Creates this process's instance of a consumer group.</summary>
internal delegate IConsumer ConsumerFactory(EventStream stream, EventRoute[] routes, ConsumerGroupOptions options);

/// <summary>One instance of a consumer group, which reads from Redis or, in tests, from memory.</summary>
internal interface IConsumer
{
    ConsumerGroupRegistration Registration { get; }

    /// <summary>Gets an error message for each operation that keeps failing in this consumer.</summary>
    IEnumerable<string> Problems { get; }

    /// <summary>Prepares the group before the host starts, so that it misses no event that the host publishes.</summary>
    Task CreateAsync(CancellationToken cancellationToken);

    /// <summary>Consumes events until the token is cancelled. Running handlers can then finish within the drain timeout.</summary>
    Task RunAsync(CancellationToken stopping);
}
