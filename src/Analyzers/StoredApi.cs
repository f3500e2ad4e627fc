using Microsoft.CodeAnalysis;

namespace AspireRedis.Analyzers;

/// <summary>The kinds of stored classes that have separate <c>Name</c> options.</summary>
internal enum StoredKind
{
    /// <summary>A record, a row, or the state or a signal of a saga.</summary>
    Record,

    /// <summary>An event or a timer.</summary>
    Event,

    /// <summary>A channel message.</summary>
    Channel,
}

/// <summary>Says which class the library stores for a type in the code.</summary>
internal enum Binding
{
    /// <summary>The type itself.</summary>
    Declared,

    /// <summary>The class that the value has at run time.</summary>
    Value,

    /// <summary>The type of a handler's message, which may also be a base type of the stored class.</summary>
    Handled,
}

/// <summary>Describes what the library does with a type.</summary>
internal sealed class Role(StoredKind kind, Binding binding)
{
    public StoredKind Kind => kind;

    public Binding Binding => binding;
}

/// <summary>Lists the members of our packages that take a stored class.</summary>
internal static class StoredApi
{
    private static readonly Role s_record = new(StoredKind.Record, Binding.Declared);
    private static readonly Role s_event = new(StoredKind.Event, Binding.Declared);
    private static readonly Role s_channel = new(StoredKind.Channel, Binding.Declared);
    private static readonly Role s_signal = new(StoredKind.Record, Binding.Value);
    private static readonly Role s_published = new(StoredKind.Event, Binding.Value);
    private static readonly Role s_handledEvent = new(StoredKind.Event, Binding.Handled);

    private static readonly HashSet<string> s_assemblies =
        ["AspireRedis.Coordination", "AspireRedis.EntityFrameworkCore", "AspireRedis.Sagas", "AspireRedis.Testing"];

    // A key is "Type.Method.Parameter" or, for all other methods of the type, "Type.Parameter". The parameter is a type parameter, or
    // one that takes the stored value.
    private static readonly Dictionary<string, Role> s_roles = new()
    {
        ["ConsumerGroupOptions.TEvent"] = s_event,
        ["IBatchHandler.T"] = s_handledEvent,
        ["IChannelHandler.T"] = new(StoredKind.Channel, Binding.Handled),
        ["IChannels.T"] = s_channel,
        ["IConsumerGroups.TEvent"] = s_event,
        ["IEventHandler.T"] = s_handledEvent,
        ["IEventPublisher.PublishAsync.message"] = s_published,
        ["IProjections.TRow"] = s_record,
        ["IRedisStore.T"] = s_record,
        ["IRedisTransaction.T"] = s_record,
        ["IRedisTransaction.AppendAsync.message"] = s_published,
        ["IRedisTransaction.Broadcast.T"] = s_channel,
        ["IRedisTransaction.CancelScheduled.T"] = s_event,
        ["IRedisTransaction.Publish.message"] = s_published,
        ["IRedisTransaction.Schedule.message"] = s_published,
        ["ISagas.T"] = s_record,
        ["ITransactionalHandler.T"] = s_handledEvent,
        ["InMemoryRedis.T"] = s_handledEvent,
        ["OutboxExtensions.T"] = s_record,
        ["OutboxExtensions.CancelScheduled.T"] = s_event,
        ["OutboxExtensions.Publish.message"] = s_published,
        ["OutboxExtensions.Schedule.message"] = s_published,
        ["OutboxExtensions.Signal.signal"] = s_signal,
        ["PartitionBuilder.Event.T"] = s_event,
        ["PartitionBuilder.Record.T"] = s_record,
        ["ProjectionBuilder.TEvent"] = s_event,
        ["RecordBuilder.TEvent"] = s_event,
        ["RecordBuilder.TSource"] = s_record,
        ["RedisCoordinationBuilder.ConfigureChannel.T"] = s_channel,
        ["RedisCoordinationBuilder.ConfigureEvent.T"] = s_event,
        ["RedisCoordinationBuilder.Record.T"] = s_record,
        ["RedisCoordinationBuilder.TEvent"] = s_event,
        ["RedisCoordinationBuilder.TMessage"] = s_channel,
        ["SagaBuilder.TSignal"] = s_record,
        ["SagaBuilderExtensions.T"] = s_record,
        ["SagaExtensions.T"] = s_record,
        ["SagaExtensions.Signal.signal"] = s_signal,
    };

    public static bool Contains(ISymbol symbol) => symbol.ContainingAssembly is { } assembly && s_assemblies.Contains(assembly.Name);

    /// <summary>Returns the role of a type parameter of the library; null if it is not stored.</summary>
    public static Role? RoleOf(ITypeParameterSymbol parameter)
    {
        if (parameter.DeclaringMethod is not { } method)
        {
            return Find($"{parameter.ContainingType.Name}.{parameter.Name}");
        }

        // Such a method stores the class of its argument, whatever the type argument is.
        if (method.Parameters.Any(value => SymbolEqualityComparer.Default.Equals(value.Type, parameter) && RoleOf(value) is not null))
        {
            return null;
        }

        var type = method.ContainingType.Name;
        return Find($"{type}.{method.Name}.{parameter.Name}") ?? Find($"{type}.{parameter.Name}");
    }

    /// <summary>Returns the role of a parameter of the library; null if it takes no stored value.</summary>
    public static Role? RoleOf(IParameterSymbol parameter)
        => Find($"{parameter.ContainingType.Name}.{parameter.ContainingSymbol.Name}.{parameter.Name}");

    private static Role? Find(string key) => s_roles.TryGetValue(key, out var role) ? role : null;
}
