using System.Reflection;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

[AttributeUsage(AttributeTargets.Class)]
internal sealed class GroupAttribute(string name) : Attribute
{
    public string Name => name;
}

internal static class HandlerScan
{
    public static void AddHandlers<TDb>(this RedisCoordinationBuilder redis, string module, IEnumerable<Type> types)
        where TDb : DbContext
    {
        var subscribe = typeof(Subscriptions).GetMethod(nameof(Subscriptions.AddSubscription))!;
        foreach (var handler in types.Where(type => !type.IsAbstract && !type.IsGenericType))
        {
            var group = handler.GetCustomAttribute<GroupAttribute>()?.Name ?? module;
            foreach (var contract in handler.GetInterfaces().Where(IsHandler))
            {
                var eventType = contract.GenericTypeArguments[0];
                subscribe.MakeGenericMethod(typeof(TDb), eventType, handler).Invoke(null, [redis, group, null]);
            }
        }
    }

    private static bool IsHandler(Type contract)
        => contract.IsGenericType && contract.GetGenericTypeDefinition() == typeof(IIntegrationEventHandler<>);
}
