using System.Globalization;
using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Checks on a server of its own what a saga costs, and that a long life does not increase that.</summary>
public sealed class SagaCostTests(ITestOutputHelper output) : SagaHosts, IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(5);

    private OwnServers _servers = null!;
    private ConnectionMultiplexer _admin = null!;

    public override async ValueTask InitializeAsync()
    {
        _servers = await OwnServers.StartAsync(new());
        _admin = await ConnectionMultiplexer.ConnectAsync($"{_servers.ConnectionString},allowAdmin=true");
    }

    async ValueTask IAsyncDisposable.DisposeAsync()
    {
        await DisposeAsync();
        await _admin.DisposeAsync();
        await _servers.DisposeAsync();
    }

    [Theory]
    [InlineData("flight hotel mail", 7)]
    [InlineData("flight charge mail", 7)]
    [InlineData("flight ship mail", 9)]
    [InlineData("flight retried mail", 11)]
    [InlineData("flight refused", 10)]
    [InlineData("flight timeout mail", 11)]
    public async Task Only_a_pivot_without_an_undo_needs_commands_for_its_start(string steps, int commands)
    {
        Returns("retried", call => call.Context.Attempt == 1 ? throw new IOException() : call.Trip);
        Returns("refused", _ => Next.Fail("Sold out."));
        await DeployAsync(steps);

        // On a slow machine, a saga checks for a cancellation more often. The cheapest saga has had no such delay.
        List<int> counts = [];
        for (var number = 1; number <= 5; number++)
        {
            counts.Add(await CountCommandsAsync(number));
        }

        Assert.Equal(commands, counts.Min());
    }

    [Fact]
    public async Task Subscription_runs_5000_rounds_in_constant_memory()
    {
        List<(long Keys, long Bytes)> sizes = [];
        On["bill"] = async call =>
        {
            if (Calls.Count is 110 or 4990)
            {
                sizes.Add(await MeasureOwnKeysAsync());
            }

            return Calls.Count < 5000 ? Next.ContinueAsNew(new Trip()) : Next.Continue(call.Trip);
        };
        await DeployAsync("bill");

        await BeginAsync();
        await Eventually.TrueAsync(() => Calls.Count == 5000, "all rounds have run", s_bound);
        await UntilAsync(SagaStatus.Completed);

        output.WriteLine($"Keys and bytes after 110 and after 4,990 rounds: {string.Join(", ", sizes)}");
        Assert.InRange(sizes[1].Keys, 1, sizes[0].Keys + 2);
        Assert.InRange(sizes[1].Bytes, 1, sizes[0].Bytes + 6000);
    }

    [Fact]
    public async Task Loop_that_reaches_the_limit_of_undos_is_stuck_and_undoes_nothing()
    {
        Returns("flight", _ => Next.GoTo("flight", new Trip()));
        await DeployAsync("flight", step => step.UndoAllRuns = true);

        await BeginAsync();
        await Eventually.TrueAsync(() => Calls.Count >= 1000, "all rounds have run", s_bound);

        Assert.Contains("limit of 1000", (await UntilAsync(SagaStatus.Stuck)).Error);
        Assert.Equal(1000, Calls.Count);
    }

    [Fact]
    public Task Parent_collects_1500_children_at_a_constant_cost() => CollectAsync(1500);

    [Fact]
    [Trait("Speed", "Long")]
    public Task Parent_collects_10000_children_at_a_constant_cost() => CollectAsync(10_000);

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = _servers.ConnectionString;

    /// <summary>Sends the results of all children, and that of the first again. Half of them arrive before the parent waits.</summary>
    private async Task CollectAsync(int children)
    {
        const int Batch = 250;
        await DeployAsync("", more: trip => trip
            .WaitFor<Audited>("gate", Timeout.InfiniteTimeSpan)
            .WaitFor<Approved>("collect", TimeSpan.FromHours(1), Collect));
        await BeginAsync();
        for (var first = 0; first < children / 2; first += Batch)
        {
            await SendAsync(first);
        }

        await WriteAsync(tx => tx.Signal<Trip>(Id, new Audited("open")));
        await UntilCollectedAsync(children / 2);
        List<long> costs = [];
        for (var first = children / 2; first < children; first += Batch)
        {
            var before = await ReceivedBytesAsync();
            await WriteAsync(tx => tx.Signal<Trip>(Id, new Approved("0"), signalId: "0"));
            await SendAsync(first);
            await UntilCollectedAsync(first + Batch);
            costs.Add((await ReceivedBytesAsync() - before) / Batch);
        }

        output.WriteLine($"Bytes sent to Redis for each child: {string.Join(", ", costs)}");
        Assert.Equal($"{children}", (await UntilAsync(SagaStatus.Completed)).State.Done);
        Assert.InRange(costs[^1], 1, costs[0] * 5 / 4);

        Next<Trip> Collect(Trip trip, Approved child)
        {
            var collected = trip.Done.Length == 0 ? 0 : int.Parse(trip.Done, CultureInfo.InvariantCulture);
            if (child.By != $"{collected}")
            {
                return Next.Fail($"The result of child {child.By} came at position {collected}.");
            }

            var after = new Trip($"{collected + 1}");
            return collected + 1 < children ? Next.GoTo("collect", after) : Next.Continue(after);
        }

        Task SendAsync(int first) => WriteAsync(tx =>
        {
            foreach (var child in Enumerable.Range(first, Batch))
            {
                tx.Signal<Trip>(Id, new Approved($"{child}"), signalId: $"{child}");
            }
        });
    }

    /// <summary>Runs one more saga to its end, and counts the commands that the service sends for it.</summary>
    private async Task<int> CountCommandsAsync(int number)
    {
        var id = $"acme/counted-{number}";
        var store = SagaWriter.Of<Trip>(Get<DeploymentRoot>().Store).Store;
        var server = _admin.GetServers()[0];
        await server.ConfigSetAsync("slowlog-log-slower-than", 0);
        await server.ConfigSetAsync("slowlog-max-len", 100_000);
        await server.SlowlogResetAsync();

        await BeginAsync(id);
        await Eventually.TrueAsync(
            async () => await store.CountAsync(SagaStatus.Completed) + await store.CountAsync(SagaStatus.Undone) == number,
            "the saga has ended");

        // An entry has the arguments at index 3, and the client's address at index 4. The commands of a script have no port.
        var log = (RedisResult[])(await server.ExecuteAsync("SLOWLOG", "GET", -1))!;
        var own = log.Where(entry => string.Join(' ', (string?[])entry[3]!).Contains(id, StringComparison.Ordinal)).ToList();
        var sent = own.Count(entry => !entry[4].ToString().EndsWith(":0", StringComparison.Ordinal));
        output.WriteLine($"{sent} commands from the service, {own.Count - sent} inside its scripts");
        return sent;
    }

    private async Task UntilCollectedAsync(int count)
    {
        using var timeout = new CancellationTokenSource(s_bound);
        var trip = await Trips.WatchAsync<Trip>(Id, timeout.Token).FirstAsync(trip => trip.State.Done == $"{count}" || trip.HasEnded);
        Assert.Null(trip.UndoReason);
    }

    private async Task<long> ReceivedBytesAsync()
    {
        var stats = await _admin.GetServers()[0].InfoAsync("stats");
        return long.Parse(stats[0].Single(pair => pair.Key == "total_net_input_bytes").Value, CultureInfo.InvariantCulture);
    }

    private async Task<(long Keys, long Bytes)> MeasureOwnKeysAsync()
    {
        var keys = await _admin.GetServers()[0].KeysAsync(pattern: $"*{Name}*").ToListAsync();
        var sizes = await Task.WhenAll(keys.Select(key => _admin.GetDatabase().ExecuteAsync("MEMORY", "USAGE", key)));
        return (keys.Count, sizes.Sum(size => (long?)size ?? 0));
    }
}
