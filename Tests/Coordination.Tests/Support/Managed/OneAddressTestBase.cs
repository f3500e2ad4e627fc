using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>OneAddressTests</c> of several tiers share.</summary>
public abstract class OneAddressTestBase(ITestOutputHelper output)
{
    private protected readonly Listener _listener = new();

    private protected async Task FailOverAsync(string mode, string profile = "elasticache")
    {
        await using var redis = await ManagedRedis.StartAsync(profile);
        await using var app = await StartAsync(redis);
        var (events, channels) = (app.Services.GetRequiredService<IEventPublisher>(), app.Services.GetRequiredService<IChannels>());
        await using var subscription = await channels.SubscribeAsync(_listener);
        var (acknowledged, next) = (new ConcurrentQueue<int>(), 0);
        using var enough = new CancellationTokenSource();
        var load = Task.WhenAll(Enumerable.Range(0, 4).Select(_ => Task.Run(async () =>
        {
            while (!enough.IsCancellationRequested)
            {
                try
                {
                    await using var lease = await app.Services.GetRequiredService<ILeaseProvider>().AcquireAsync($"lock:{Guid.NewGuid()}");
                    var number = Interlocked.Increment(ref next);
                    await events.PublishAsync(new Numbered(number));
                    acknowledged.Enqueue(number);
                }
                catch (Exception e) when (e is NotDurableException || e.IsRedisError())
                {
                    output.WriteLine(e.Message);
                }
                await Task.Delay(20);
            }
        })));
        await Eventually.TrueAsync(() => _listener.Numbers.Count > 10, "events are handled");

        await redis.CommandAsync($"failover {mode}");
        var (movedAt, last) = (DateTimeOffset.UtcNow.AddSeconds(mode is "late" or "dns" ? 3 : 0), Volatile.Read(ref next));

        await Eventually.TrueAsync(() => _listener.Numbers.Any(number => number > last), "new events are handled");
        output.WriteLine($"Work resumed {(DateTimeOffset.UtcNow - movedAt).TotalSeconds:0.0} s after the address had moved.");
        await enough.CancelAsync();
        await load;
        await Eventually.TrueAsync(() => !acknowledged.Except(_listener.Numbers).Any(), "no acknowledged event is lost");
        await Eventually.HoldsAsync(async () =>
        {
            await channels.SendAsync(new Numbered(-1));
            Assert.Contains(-1, _listener.Numbers);
        }, "the subscription has moved too");
    }

    private protected WebApplication Build(ManagedRedis redis, Action<WebApplicationBuilder>? configure = null)
    {
        var builder = WebApplication.CreateBuilder();
        builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
        builder.Configuration["urls"] = "http://127.0.0.1:0";
        configure?.Invoke(builder);
        builder.Services.AddSingleton(_listener);
        builder.AddRedisCoordination().AddHandler<Numbered, Listener>("g");
        return builder.Build();
    }

    private protected async Task<WebApplication> StartAsync(ManagedRedis redis, Action<WebApplicationBuilder>? configure = null)
    {
        var app = Build(redis, configure);
        await app.StartAsync();
        return app;
    }

    private protected sealed class Listener : IEventHandler<Numbered>, IChannelHandler<Numbered>
    {
        public ConcurrentQueue<int> Numbers { get; } = [];

        public int Gaps { get; private set; }

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
            => HandleAsync(message, cancellationToken);

        public Task HandleAsync(Numbered message, CancellationToken cancellationToken)
        {
            Numbers.Enqueue(message.Number);
            return Task.CompletedTask;
        }

        public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken) => Task.FromResult(++Gaps);
    }
}
