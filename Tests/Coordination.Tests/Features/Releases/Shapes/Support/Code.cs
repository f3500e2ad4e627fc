using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes.Support;

/// <summary>Specifies where the changed class is within the stored one.</summary>
public enum Place
{
    Top,
    Nested,
    List,
}

/// <summary>A class as one release declares it, with a value that this release writes.</summary>
public abstract class Code
{
    public abstract string Meaning { get; }

    public abstract bool HasUpcast { get; }

    public static Code Of<T>(T value)
        where T : class, IValue
        => new Typed<T, T>(value, upcast: null);

    /// <summary>Returns version 2 of a class.</summary>
    public static Code Of<T, TOld>(T value, Func<TOld, T> upcast)
        where T : class, IValue
        where TOld : class, IValue
        => new Typed<T, TOld>(value, upcast);

    public abstract Code At(Place place);

    public abstract void Declare(TestedKind kind, RedisCoordinationBuilder redis, string name);

    public abstract Task WriteAsync(TestedKind kind, IHost host, string name, string id);

    public abstract Task<string> ReadAsync(TestedKind kind, IHost host, string name, string id);

    public abstract Task<string?> TryReadAsync(TestedKind kind, IHost host, string name, string id);

    private sealed class Typed<T, TOld>(T value, Func<TOld, T>? upcast) : Code
        where T : class, IValue
        where TOld : class, IValue
    {
        public override string Meaning => value.Meaning;

        public override bool HasUpcast => upcast is not null;

        public override Code At(Place place) => place switch
        {
            Place.Nested => new Typed<Nested<T>, Nested<TOld>>(
                new("note", value), upcast is null ? null : old => new(old.Note, upcast(old.Part))),
            Place.List => new Typed<Listed<T>, Listed<TOld>>(
                new([value, value]), upcast is null ? null : old => new([.. old.Parts.Select(upcast)])),
            _ => this,
        };

        public override void Declare(TestedKind kind, RedisCoordinationBuilder redis, string name) => kind.Declare(redis, name, upcast);

        public override Task WriteAsync(TestedKind kind, IHost host, string name, string id) => kind.WriteAsync(host, name, id, value);

        public override Task<string> ReadAsync(TestedKind kind, IHost host, string name, string id) => kind.ReadAsync<T>(host, name, id);

        public override Task<string?> TryReadAsync(TestedKind kind, IHost host, string name, string id)
            => kind.TryReadAsync(host, name, id, value);
    }
}
