using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>PlannedSwitchoverTests</c> of several tiers share.</summary>
public abstract class PlannedSwitchoverTestBase(SentinelFixture redis) : IAsyncLifetime
{
    private protected static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    public Task InitializeAsync() => redis.Redis.WaitUntilCompleteAsync();

    public Task DisposeAsync() => Task.CompletedTask;

    private protected async Task<PlannedSwitchoverResult> SwitchOverAsync()
    {
        var switchover = new PlannedSwitchover(ConfigurationOptions.Parse(redis.ConnectionString), NullLogger<PlannedSwitchover>.Instance);
        return await switchover.RunAsync();
    }

    /// <summary>Sends about 200 writes per second, some of which are durable.</summary>
    private protected sealed class Load : IDisposable
    {
        /// <summary>Gets the key of the counter. It is unique, because the tests share the servers.</summary>
        public string Key { get; } = $"switchover:{Guid.NewGuid():N}";

        private readonly CancellationTokenSource _stopping = new();
        private readonly Task _writing;
        private int _succeeded;

        public Load(TestClient client, DurableWriter writer)
            => _writing = Task.WhenAll(Enumerable.Range(0, 20).Select(i => Task.Run(async () =>
            {
                while (!_stopping.IsCancellationRequested)
                {
                    try
                    {
                        await writer.EvaluateAsync(s_count, [Key], [], i % 2 == 0 ? Durability.Replica : Durability.Memory, default);
                        Interlocked.Increment(ref _succeeded);
                    }
                    catch (Exception e)
                    {
                        Failures.Enqueue(e);
                    }
                    await Task.Delay(100);
                }
            })));

        public int Succeeded => Volatile.Read(ref _succeeded);

        public ConcurrentQueue<Exception> Failures { get; } = new();

        public async Task StopAsync()
        {
            await _stopping.CancelAsync();
            await _writing;
        }

        public void Dispose() => _stopping.Dispose();
    }
}
