using System.Reflection;
using System.Reflection.Emit;

namespace AspireRedis.Coordination.Tests.Support;

internal static class OtherAssembly
{
    /// <summary>Returns a derived class without a namespace, as another project would declare it.</summary>
    public static Type Declare<TBase>(string assembly, string name, string? redisName = null)
    {
        var builder = AssemblyBuilder.DefineDynamicAssembly(new AssemblyName(assembly), AssemblyBuilderAccess.Run);
        var module = builder.DefineDynamicModule(assembly);
        var type = module.DefineType(name, TypeAttributes.Public | TypeAttributes.Sealed, typeof(TBase));
        if (redisName is not null)
        {
            type.SetCustomAttribute(new CustomAttributeBuilder(typeof(RedisNameAttribute).GetConstructors()[0], [redisName]));
        }

        return type.CreateType();
    }

    /// <summary>Calls a generic method after it has replaced the last type argument.</summary>
    public static object? Call(Delegate method, Type typeArgument, params object?[] arguments)
    {
        Type[] types = [.. method.Method.GetGenericArguments()[..^1], typeArgument];
        return method.Method.GetGenericMethodDefinition().MakeGenericMethod(types).Invoke(method.Target, arguments);
    }
}
