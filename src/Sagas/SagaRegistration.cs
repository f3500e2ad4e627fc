using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Adds the record, the event type and the handler of a saga. This class also identifies that event type.</summary>
internal sealed class SagaRegistration<T>(RedisCoordinationBuilder redis, SagaBuilder<T> builder)
    where T : class
{
    private readonly SagaDefinition _saga = builder.Definition;

    public void Register()
    {
        redis.Reserve(SagaLayout.StreamOf(_saga.Name));
        redis.Record<T>(record => record.Options.Name ??= builder.ConfiguredName);
        redis.Services.AddKeyedSingleton<StoreExtensionFactory>(redis.ConnectionName, store => new SagaWriter(store, _saga));
        redis.ConfigureGroup(SagaLayout.GroupOf(_saga.Name), _saga.ConfigureGroup);

        var deployment = new DeploymentRegistration(redis.Services, redis.Services.IdOf(redis.ConnectionName));
        deployment.Add<ISagas>(provider => new SagaClient(provider.Deployment(redis.ConnectionName).Store));

        // The application may declare the partitions of the record after the saga.
        redis.Services.PostConfigure<RedisCoordinationOptions>(redis.ConnectionName, AddMessages);
    }

    private void AddMessages(RedisCoordinationOptions options)
    {
        options.Events[GetType()] = _saga.Describe(options.Records[typeof(T)].Partitions).ToEventOptions();
        if (_saga.Steps.Count > 0)
        {
            var group = SagaLayout.GroupOf(_saga.Name);
            options.Handlers.Add(new HandlerRegistration(GetType(), group, CreateRoute) { ReportsStrandedWork = true });
        }
    }

    private SagaRoute<T> CreateRoute(EventType type, IServiceScopeFactory scopes)
    {
        using var scope = scopes.CreateScope();
        var store = scope.ServiceProvider.Deployment(redis.ConnectionName).Store;
        var services = scope.ServiceProvider.GetRequiredService<IServiceProviderIsService>();
        foreach (var step in _saga.Steps.OfType<CallDefinition>())
        {
            ThrowIfDependencyIsMissing(step, services);
        }

        var logger = scope.ServiceProvider.GetRequiredService<ILogger<ISagas>>();
        var inboxes = new InboxSet(scope.ServiceProvider);
        return new SagaRoute<T>(type, scopes, SagaWriter.Of<T>(store), inboxes, logger);
    }

    /// <summary>Stops the host's start if the container cannot call a step's constructor. No constructor runs here.</summary>
    private void ThrowIfDependencyIsMissing(CallDefinition step, IServiceProviderIsService services)
    {
        var registered = redis.Services.LastOrDefault(service => service.ServiceType == step.Class && !service.IsKeyedService);
        if (registered?.ImplementationType?.GetConstructors() is not [var constructor])
        {
            return;
        }

        foreach (var parameter in constructor.GetParameters())
        {
            var isKeyed = parameter.IsDefined(typeof(FromKeyedServicesAttribute), inherit: false);
            if (!isKeyed && !parameter.HasDefaultValue && !services.IsService(parameter.ParameterType))
            {
                throw new InvalidOperationException(
                    $"The step '{step.Name}' of {typeof(T)} needs a {parameter.ParameterType}. Register it as a service.");
            }
        }
    }
}
