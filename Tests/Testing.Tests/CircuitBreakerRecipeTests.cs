using System.Collections.Concurrent;
using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Polly;
using Polly.CircuitBreaker;
using Polly.Timeout;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the recipe "Hold a group while a provider is down" of docs/guides/streams.md without Redis.</summary>
[Trait("Speed", "Fast")]
public sealed class CircuitBreakerRecipeTests : TestHosts
{
    private static readonly string[] s_texts = [.. Enumerable.Range(10, 20).Select(number => $"Your code is {number}.")];

    private readonly InMemoryRedis _redis = new(new TestClock());
    private readonly FakeProvider _provider = new();

    internal interface ISmsProvider
    {
        Task SendAsync(string text, string idempotencyKey, CancellationToken cancellationToken);
    }

    [Fact]
    public async Task Open_circuit_holds_the_group_and_allows_one_trial_call_a_minute()
    {
        await PublishDuringOutageAsync();
        Assert.Equal(5, _provider.Calls);
        Assert.Equal(TimeSpan.FromMinutes(1), await HeldForAsync());

        await _redis.AdvanceAsync(TimeSpan.FromSeconds(59));
        Assert.Equal(5, _provider.Calls);
        Assert.Equal(TimeSpan.FromSeconds(1), await HeldForAsync());

        await _redis.AdvanceAsync(TimeSpan.FromMinutes(9.5));
        Assert.Equal(15, _provider.Calls);
        Assert.Empty(_provider.Sent);
        Assert.Empty(_redis.DeadLetters());
    }

    [Fact]
    public async Task Each_event_is_sent_once_after_the_provider_has_recovered()
    {
        await PublishDuringOutageAsync();
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(10.5));

        _provider.IsDown = false;
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(10));

        Assert.Equal(s_texts, _provider.Sent.Order(StringComparer.Ordinal));
        Assert.Null(await HeldForAsync());
        Assert.Empty(_redis.DeadLetters());
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Services.AddSingleton<ISmsProvider>(_provider).UseInMemoryRedis(_redis);

    private static void AddSmsSender(RedisCoordinationBuilder redis)
    {
        #region circuit breaker
        var breaker = new CircuitBreakerStrategyOptions
        {
            // Opens for a minute if there were at least 5 calls within 30 s, and at least half of them have failed.
            MinimumThroughput = 5,
            SamplingDuration = TimeSpan.FromSeconds(30),
            FailureRatio = 0.5,
            BreakDuration = TimeSpan.FromMinutes(1),
            ShouldHandle = new PredicateBuilder().Handle<HttpRequestException>().Handle<TimeoutRejectedException>(),
        };

        // A singleton, because all deliveries must share the state of the circuit.
        redis.Services.AddKeyedSingleton("sms", (services, _) =>
        {
            var pipeline = new ResiliencePipelineBuilder { TimeProvider = services.GetRequiredService<TimeProvider>() };
            return pipeline.AddCircuitBreaker(breaker).AddTimeout(TimeSpan.FromSeconds(10)).Build();
        });
        redis.AddHandler<SmsRequested, SmsSender>("sms");
        #endregion
    }

    private async Task PublishDuringOutageAsync()
    {
        await StartAsync(AddSmsSender);
        foreach (var text in s_texts)
        {
            // Concurrent handlers could pass the circuit before it opens, and the number of calls would vary.
            await Events.PublishAsync(new SmsRequested(text));
            await _redis.WaitUntilIdleAsync();
        }
    }

    private async Task<TimeSpan?> HeldForAsync() => (await Get<IConsumerGroups>().DescribeAsync("events:sms-requested", "sms"))!.HeldFor;

    #region handler
    [RedisName("sms-requested")]
    internal sealed record SmsRequested(string Text);

    internal sealed class SmsSender(ISmsProvider provider, [FromKeyedServices("sms")] ResiliencePipeline pipeline)
        : IEventHandler<SmsRequested>
    {
        public async Task HandleAsync(SmsRequested message, EventContext context, CancellationToken cancellationToken)
        {
            try
            {
                await pipeline.ExecuteAsync(
                    async token => await provider.SendAsync(message.Text, idempotencyKey: context.EventId, token),
                    cancellationToken);
            }
            catch (BrokenCircuitException open)
            {
                // Polly has not called the provider. The whole group waits until the circuit allows a trial call.
                throw new RetryLaterException(open.RetryAfter ?? TimeSpan.FromMinutes(1), RetryScope.Group);
            }
        }
    }
    #endregion

    private sealed class FakeProvider : ISmsProvider
    {
        private int _calls;

        public bool IsDown { get; set; } = true;

        public int Calls => Volatile.Read(ref _calls);

        public ConcurrentQueue<string> Sent { get; } = [];

        public Task SendAsync(string text, string idempotencyKey, CancellationToken cancellationToken)
        {
            Interlocked.Increment(ref _calls);
            if (IsDown)
            {
                return Task.FromException(new HttpRequestException("The provider is down."));
            }

            Sent.Enqueue(text);
            return Task.CompletedTask;
        }
    }
}
