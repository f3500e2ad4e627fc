using AspireRedis.Harness;
using AspireRedis.Puppet.StreamWorkers;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Appends events, and records which appends were acknowledged.</summary>
internal sealed class EventLog : IAsyncDisposable
{
    private readonly ServiceProvider _services;
    private readonly List<int> _acknowledged = [];
    private int _next;

    private EventLog(RedisDeployment deployment, string name, Durability durability)
    {
        Stream = $"{{{name}}}";
        _services = new ServiceCollection().AddSingleton(_ => deployment).AddRedisCoordinationCore().NamedAfterHost()
            .Configure(options => options.Durability = durability).ConfigureEvent<WorkItem>(events => events.Stream = Stream)
            .Services.BuildServiceProvider();
    }

    public string Stream { get; }

    public IDatabase Database => _services.GetRequiredService<RedisDeployment>().Database;

    public IReadOnlyList<int> Acknowledged => _acknowledged;

    public static async Task<EventLog> ConnectAsync(string connectionString, string name, Durability durability)
    {
        var options = ConfigurationOptions.Parse(connectionString);
        options.AsyncTimeout = 1000;
        return new EventLog(await RedisDeployment.ConnectAsync(options), name, durability);
    }

    /// <summary>
    /// Appends events until the given number of appends is acknowledged. Ignores failed appends, because their outcome is unknown.
    /// </summary>
    /// <param name="count">The number of acknowledged events to reach.</param>
    /// <param name="atHalf">Called when half of that number is reached.</param>
    /// <param name="bound">The time limit.</param>
    public async Task AppendAsync(int count, Action? atHalf = null, TimeSpan? bound = null)
    {
        using var deadline = new CancellationTokenSource(bound ?? TimeSpan.FromSeconds(90));
        var before = _acknowledged.Count;
        while (_acknowledged.Count < before + count)
        {
            deadline.Token.ThrowIfCancellationRequested();
            var number = _next++;
            try
            {
                await _services.GetRequiredService<IEventPublisher>().PublishAsync(new WorkItem(number), deadline.Token);
            }
            catch (Exception e) when (e is RedisException or TimeoutException or NotDurableException)
            {
                await Task.Delay(20, deadline.Token);
                continue;
            }
            _acknowledged.Add(number);
            if (_acknowledged.Count == before + (count / 2))
            {
                atHalf?.Invoke();
            }
        }
    }

    /// <summary>Returns how often each event has changed the state. Leaves out events without an effect.</summary>
    public async Task<Dictionary<int, int>> CountsAsync()
    {
        var store = _services.GetRequiredService<IRedisStore>();
        var counts = await Task.WhenAll(Enumerable.Range(0, _next).Select(n => store.GetAsync<WorkCount>(WorkCount.IdOf(Stream, n))));
        return counts.Index().Where(count => count.Item is not null).ToDictionary(count => count.Index, count => count.Item!.Value);
    }

    public ValueTask DisposeAsync() => _services.DisposeAsync();
}
