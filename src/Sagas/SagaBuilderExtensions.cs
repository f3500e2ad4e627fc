namespace AspireRedis.Coordination;

/// <summary>Adds sagas to a deployment and to the rules of a Redis user. See docs/guides/sagas.md.</summary>
public static class SagaBuilderExtensions
{
    /// <summary>Adds a saga: steps that run in order, and are undone in reverse if one fails. Also adds <see cref="ISagas"/>.</summary>
    /// <typeparam name="T">The state of the saga. It is a record, and its partitions are those of the saga.</typeparam>
    /// <param name="redis">The deployment.</param>
    /// <param name="configure">Adds the steps. Without steps, this service can only use the sagas of another one.</param>
    /// <exception cref="ArgumentException">The saga was already added, or a step is invalid.</exception>
    public static RedisCoordinationBuilder AddSaga<T>(this RedisCoordinationBuilder redis, Action<SagaBuilder<T>>? configure = null)
        where T : class
    {
        ArgumentNullException.ThrowIfNull(redis);
        var saga = new SagaBuilder<T>(redis.Services);
        configure?.Invoke(saga);
        new SagaRegistration<T>(redis, saga).Register();
        return redis;
    }

    /// <summary>Allows running, starting, signalling, reading and repairing the sagas of one type.</summary>
    /// <param name="rules">The rules so far.</param>
    /// <param name="name">The name of the saga, such as <c>trip</c>.</param>
    public static RedisAccessRules Sagas(this RedisAccessRules rules, string name)
    {
        ArgumentNullException.ThrowIfNull(rules);
        var stream = SagaLayout.StreamOf(name);
        return rules.Records(name).Handles(SagaLayout.GroupOf(name), stream).WithKeysBeside(stream, SagaStore.KindsOfKeys);
    }
}
