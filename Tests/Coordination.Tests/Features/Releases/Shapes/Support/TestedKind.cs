using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes.Support;

/// <summary>A way to store a value. The value stays unread until a test asks for it, so that the test chooses the reader.</summary>
public abstract class TestedKind
{
    /// <summary>Gets the meanings that handlers and sagas have found, by name and id.</summary>
    private ConcurrentDictionary<(string Name, string Id), string> Found { get; } = new();

    public static TestedKind Of(string kind) => kind switch
    {
        "record" => new Records(),
        "event" => new Events(isTimer: false),
        "timer" => new Events(isTimer: true),
        "event of a history" => new Histories(),
        "state of a saga" => new SagaStates(),
        _ => new Signals(),
    };

    /// <summary>Declares the class. With an upcast, it has version 2.</summary>
    public abstract void Declare<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
        where T : class, IValue
        where TOld : class, IValue;

    public abstract Task WriteAsync<T>(IHost host, string name, string id, T value)
        where T : class, IValue;

    /// <summary>Returns the meaning of a stored value. Any running instance may handle it.</summary>
    public abstract Task<string> ReadAsync<T>(IHost host, string name, string id)
        where T : class, IValue;

    /// <summary>Lets the only running instance meet a value, and returns its meaning; null if that instance throws or waits.</summary>
    public virtual async Task<string?> TryReadAsync<T>(IHost host, string name, string id, T readable)
        where T : class, IValue
    {
        try
        {
            return await ReadAsync<T>(host, name, id);
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }

    private static void DeclareRecord<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
        where T : class
        where TOld : class
    {
        redis.Record<T>(record => record.Name(name));
        if (upcast is not null)
        {
            redis.Record<T>(record => record.Version(2).Upcast(1, upcast));
        }
    }

    private static void DeclareEvent<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
        where T : class
        where TOld : class => redis.ConfigureEvent<T>(options =>
        {
            options.Name = name;
            if (upcast is not null)
            {
                options.Version = 2;
                options.Upcast(1, upcast);
            }
        });

    private async Task<string> UntilFoundAsync(string name, string id)
    {
        await Eventually.TrueAsync(() => Found.ContainsKey((name, id)), $"the value '{id}' of {name} is read");
        return Found[(name, id)];
    }

    public sealed record Summary<T>(string Meaning);

    [RedisName("go")]
    public sealed record Go(string Id);

    public sealed class Finder<T>(TestedKind kind) : IEventHandler<T>, IStep<T>
        where T : class, IValue
    {
        public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
        {
            kind.Found[(context.Headers["name"], context.Headers["id"])] = message.Meaning;
            return Task.CompletedTask;
        }

        public Task<Next<T>> RunAsync(T state, StepContext context, CancellationToken cancellationToken)
        {
            kind.Found[(context.Step, context.SagaId)] = state.Meaning;
            return Task.FromResult<Next<T>>(state);
        }
    }

    private sealed class Records : TestedKind
    {
        public override void Declare<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
            => DeclareRecord(redis, name, upcast);

        public override Task WriteAsync<T>(IHost host, string name, string id, T value) => host.Store().WriteAsync(tx => tx.Set(id, value));

        public override async Task<string> ReadAsync<T>(IHost host, string name, string id)
            => (await host.Store().GetAsync<T>(id))!.Meaning;
    }

    private sealed class Histories : TestedKind
    {
        public override void Declare<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
        {
            DeclareEvent(redis, name, upcast);
            redis.Record<Summary<T>>(record => record.Name($"of-{name}").StartsWith<T>(first => new(AmountIn(first))));
        }

        public override Task WriteAsync<T>(IHost host, string name, string id, T value)
            => host.Store().TransactAsync(tx => tx.AppendAsync<Summary<T>>(id, value));

        public override async Task<string> ReadAsync<T>(IHost host, string name, string id)
        {
            var entry = await host.Store().ReadHistoryAsync<Summary<T>>(id).SingleAsync();
            var replayed = await host.Store().GetAtVersionAsync<Summary<T>>(id, 1);
            var happened = (T)entry.Event;
            Assert.Equal(AmountIn(happened), replayed!.Meaning);
            return happened.Meaning;
        }

        // The fold ignores the category. HistoryPropertyTests has a new property that changes the state.
        private static string AmountIn(IValue value) => value.Meaning.Replace("toys", "", StringComparison.Ordinal);
    }

    private sealed class Events(bool isTimer) : TestedKind
    {
        private const string Group = "finder";

        public override void Declare<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
        {
            DeclareEvent(redis, name, upcast);
            redis.AddHandler<T, Finder<T>>(Group, group => group.MaxConcurrency = 1);
        }

        public override async Task WriteAsync<T>(IHost host, string name, string id, T value)
        {
            await Eventually.TrueAsync(async () => await GroupsOf(host).DescribeAsync($"events:{name}", Group) is not null, "the group exists");
            await GroupsOf(host).PauseAsync($"events:{name}", Group);
            Dictionary<string, string> headers = new() { ["name"] = name, ["id"] = id };
            await host.Store().WriteAsync(tx =>
            {
                if (isTimer)
                {
                    tx.Schedule(value, TimeSpan.Zero, headers: headers);
                }
                else
                {
                    tx.Publish(value, headers);
                }
            });
        }

        public override async Task<string> ReadAsync<T>(IHost host, string name, string id)
        {
            await GroupsOf(host).ResumeAsync($"events:{name}", Group);
            return await UntilFoundAsync(name, id);
        }

        // The group has one worker, so it has met the event when it handles a later one.
        public override async Task<string?> TryReadAsync<T>(IHost host, string name, string id, T readable)
        {
            await WriteAsync(host, name, $"after-{id}", readable);
            await ReadAsync<T>(host, name, $"after-{id}");
            return Found.GetValueOrDefault((name, id));
        }

        private static IConsumerGroups GroupsOf(IHost host) => host.Services.GetRequiredService<IConsumerGroups>();
    }

    private abstract class InSagas : TestedKind
    {
        public override async Task<string> ReadAsync<T>(IHost host, string name, string id)
        {
            await ContinueAsync<T>(host, id);
            return await UntilFoundAsync(name, id);
        }

        public override async Task<string?> TryReadAsync<T>(IHost host, string name, string id, T readable)
        {
            var saga = await ContinueAsync<T>(host, id);
            await Eventually.TrueAsync(async () => Found.ContainsKey((name, id)) || await HasErrorAsync(), $"{name} has met the value");
            return Found.GetValueOrDefault((name, id));

            async Task<bool> HasErrorAsync()
            {
                var stored = await saga.Records.Storage.ReadAsync(saga.Store.KeyOf(id), default);
                return SagaRecord.Parse(stored.Value).Error is not null;
            }
        }

        private protected static async Task<SagaWriter> SendGoAsync<TState>(IHost host, string id)
            where TState : class
        {
            await host.Store().WriteAsync(tx => tx.Signal<TState>(id, new Go(id)));
            return SagaWriter.Of<TState>(host.Services.Deployment().Store);
        }

        private protected abstract Task<SagaWriter> ContinueAsync<T>(IHost host, string id)
            where T : class;
    }

    private sealed class SagaStates : InSagas
    {
        public override void Declare<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
        {
            redis.AddSaga<T>(saga => saga.Name(name).WaitFor<Go>("go", Timeout.InfiniteTimeSpan).Step<Finder<T>>(name));
            DeclareRecord(redis, name, upcast);
        }

        public override Task WriteAsync<T>(IHost host, string name, string id, T value)
            => host.Store().WriteAsync(tx => tx.Start(id, value));

        private protected override Task<SagaWriter> ContinueAsync<T>(IHost host, string id) => SendGoAsync<T>(host, id);
    }

    private sealed class Signals : InSagas
    {
        public override void Declare<T, TOld>(RedisCoordinationBuilder redis, string name, Func<TOld, T>? upcast)
        {
            DeclareRecord(redis, name, upcast);
            redis.AddSaga<Summary<T>>(saga => saga
                .Name($"of-{name}")
                .WaitFor<Go>("go", Timeout.InfiniteTimeSpan, (state, go) => new Summary<T>(go.Id))
                .WaitFor<T>("value", Timeout.InfiniteTimeSpan, (state, signal) =>
                {
                    Found[(name, state.Meaning)] = signal.Meaning;
                    return state;
                }));
        }

        public override Task WriteAsync<T>(IHost host, string name, string id, T value) => host.Store().WriteAsync(tx =>
        {
            tx.Start(id, new Summary<T>(""));
            tx.Signal<Summary<T>>(id, value);
        });

        private protected override Task<SagaWriter> ContinueAsync<T>(IHost host, string id) => SendGoAsync<Summary<T>>(host, id);
    }
}
