using System.Reflection;
using System.Reflection.Emit;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A field of a <see cref="GeneratedType"/>. Its id stays the same if it is renamed.</summary>
internal sealed record GeneratedField(int Id, string Name, Type Type, bool HasDefault);

/// <summary>One release of a record class, which is emitted at run time.</summary>
internal abstract class GeneratedType
{
    public enum Colour
    {
        Red,
        Green,
    }

    public enum MoreColours
    {
        Blue,
        Red,
        Green,
    }

    public IReadOnlyList<GeneratedField> Fields { get; private set; } = [];

    public abstract Type Type { get; }

    public static ModuleBuilder NewRelease()
        => AssemblyBuilder.DefineDynamicAssembly(new("GeneratedService"), AssemblyBuilderAccess.Run).DefineDynamicModule("Types");

    public static GeneratedType Emit(ModuleBuilder release, string name, IReadOnlyList<GeneratedField> fields)
    {
        var type = release.DefineType(name, TypeAttributes.Public | TypeAttributes.Sealed);
        type.SetCustomAttribute(new CustomAttributeBuilder(typeof(RedisNameAttribute).GetConstructors()[0], [name.ToLowerInvariant()]));
        foreach (var field in fields)
        {
            var builder = type.DefineField(field.Name, field.Type, FieldAttributes.Public);
            if (field.HasDefault)
            {
                builder.SetCustomAttribute(new CustomAttributeBuilder(typeof(DefaultIfMissingAttribute).GetConstructor([])!, []));
            }
        }
        var generated = (GeneratedType)Activator.CreateInstance(typeof(Typed<>).MakeGenericType(type.CreateType()))!;
        generated.Fields = fields;
        return generated;
    }

    public object Create() => Activator.CreateInstance(Type)!;

    public object? ValueOf(object record, GeneratedField field) => Type.GetField(field.Name)!.GetValue(record);

    public void SetValue(object record, GeneratedField field, object? value) => Type.GetField(field.Name)!.SetValue(record, value);

    public abstract Task<object?> GetAsync(IRedisTransaction tx, string id);

    public abstract void Set(IRedisTransaction tx, string id, object record);

    /// <summary>Declares this type as version 2, with an upcast from an earlier release.</summary>
    public abstract void DeclareUpcast(RedisCoordinationBuilder redis, GeneratedType earlier, Func<object, object> upcast);

    protected abstract void AddUpcastTo<TNew>(RecordBuilder<TNew> record, Func<object, object> upcast)
        where TNew : class;

    private sealed class Typed<T> : GeneratedType
        where T : class
    {
        public override Type Type => typeof(T);

        public override async Task<object?> GetAsync(IRedisTransaction tx, string id) => await tx.GetAsync<T>(id);

        public override void Set(IRedisTransaction tx, string id, object record) => tx.Set(id, (T)record);

        public override void DeclareUpcast(RedisCoordinationBuilder redis, GeneratedType earlier, Func<object, object> upcast)
            => redis.Record<T>(record => earlier.AddUpcastTo(record.Version(2), upcast));

        protected override void AddUpcastTo<TNew>(RecordBuilder<TNew> record, Func<object, object> upcast)
            => record.Upcast<T>(1, old => (TNew)upcast(old));
    }
}
