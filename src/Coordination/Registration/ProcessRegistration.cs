using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination;

/// <summary>Adds the record, the event type and the handler of a process. This class also identifies that event type.</summary>
internal sealed class ProcessRegistration<T>(RedisCoordinationBuilder redis, ProcessBuilder<T> builder)
    where T : class
{
    private readonly ProcessDefinition _process = builder.Definition;

    public void Register()
    {
        redis.Record<T>(record => record.Options.Name ??= builder.ConfiguredName);
        redis.Services.AddKeyedSingleton(redis.ConnectionName, _process);
        redis.Services.Configure(ProcessLayout.GroupOf(_process.Name), _process.ConfigureGroup);

        // The application may declare the partitions of the record after the process.
        redis.Services.PostConfigure<RedisCoordinationOptions>(redis.ConnectionName, AddMessages);
    }

    private void AddMessages(RedisCoordinationOptions options)
    {
        options.Events[GetType()] = _process.Describe(options.Records[typeof(T)].Partitions).ToEventOptions();
        if (_process.Steps.Count > 0)
        {
            options.Handlers.Add(new HandlerRegistration(GetType(), ProcessLayout.GroupOf(_process.Name), CreateRoute));
        }
    }

    private EventRoute CreateRoute(EventType type, IServiceScopeFactory scopes)
    {
        return new EventRoute(
            type,
            (delivery, token) => RunAsync(delivery, handler => handler.HandleAsync(token)),
            (delivery, reason, token) => RunAsync(delivery, handler => handler.GiveUpAsync(reason, token)))
        {
            HasCode = format => StepFormat.IsKnown(_process, format),
        };

        Task RunAsync(Delivery delivery, Func<ProcessDelivery<T>, Task> handleAsync)
        {
            return EventRoute.RunAsync<IServiceProvider>(scopes, delivery, scope =>
            {
                var writer = ProcessWriter.Of<T>(scope.Deployment(redis.ConnectionName).Store);
                return handleAsync(new ProcessDelivery<T>(writer, delivery, scope));
            });
        }
    }
}
