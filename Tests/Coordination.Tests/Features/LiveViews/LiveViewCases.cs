using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.LiveViews;

/// <summary>The behaviour of live views that Redis and memory share.</summary>
public abstract class LiveViewCases : TestHosts
{
    private static readonly AsyncLocal<string> s_user = new();

    private readonly ConcurrentQueue<string> _readKeys = [];
    private Func<IServiceProvider, string, CancellationToken, Task<long>> _readAsync = Watcher.ReadBalanceAsync;

    private ILiveView<long> View => Get<ILiveView<long>>();

    [Fact]
    public async Task Watcher_gets_the_current_value_and_each_change_of_its_key_from_any_host()
    {
        await StartViewAsync();
        var other = await StoreAsync();
        await other.WriteAsync(tx => tx.Set("ann", new Account(1)));
        await using var ann = new Watcher(View, "ann");
        await using var bob = new Watcher(View, "bob");
        await ann.UntilAsync(1);
        await bob.UntilAsync(0);

        await Watcher.SetAsync(other, "unwatched", 9);
        await Watcher.SetAsync(other, "ann", 2);
        await ann.UntilAsync(2);
        await Watcher.SetAsync(other, "bob", 3);
        await bob.UntilAsync(3);

        // A new connection can report a gap, which repeats a value.
        Assert.Equal([1, 2], ann.Values.Distinct());
        Assert.Equal([0, 3], bob.Values.Distinct());
        Assert.DoesNotContain("unwatched", _readKeys);
    }

    [Fact]
    public async Task New_watcher_gets_a_change_that_nothing_has_announced()
    {
        await StartViewAsync();
        await using var first = new Watcher(View, "ann");
        await first.UntilAsync(0);
        await Store.WriteAsync(tx => tx.Set("ann", new Account(5)));

        await using var second = new Watcher(View, "ann");

        await second.UntilAsync(5);
        Assert.Equal(5, second.Values[0]);
    }

    [Fact]
    public async Task Change_during_a_read_is_not_missed()
    {
        var hasRead = new TaskCompletionSource();
        var mayReturn = new TaskCompletionSource();
        _readAsync = async (services, id, token) =>
        {
            var balance = await Watcher.ReadBalanceAsync(services, id, token);
            if (id == "ann")
            {
                hasRead.TrySetResult();
                await mayReturn.Task;
            }
            return balance;
        };
        await StartViewAsync();
        await using var ann = new Watcher(View, "ann");
        await using var bob = new Watcher(View, "bob");
        await hasRead.Task.WaitAsync(Eventually.DefaultBound);
        await bob.UntilAsync(0);

        // Messages keep their order, so the view has both when the second has an effect.
        await Watcher.SetAsync(Store, "ann", 1);
        await Watcher.SetAsync(Store, "bob", 1);
        await bob.UntilAsync(1);
        mayReturn.SetResult();

        await ann.UntilAsync(1);
    }

    [Fact]
    public async Task Watchers_of_one_key_share_at_most_one_read_in_50_ms()
    {
        await StartViewAsync();
        var time = Stopwatch.StartNew();
        var watchers = Enumerable.Range(0, 200).Select(_ => new Watcher(View, "ann")).ToList();
        for (var balance = 1; balance <= 200; balance++)
        {
            await Watcher.SetAsync(Store, "ann", balance);
        }

        await Task.WhenAll(watchers.Select(watcher => watcher.UntilAsync(200)));

        // A timer can fire a few milliseconds early.
        Assert.InRange(_readKeys.Count, 1, 1 + (time.ElapsedMilliseconds / 45));
        Assert.All(watchers, watcher => Assert.Equal(watcher.Values.Order(), watcher.Values));
        await Task.WhenAll(watchers.Select(watcher => watcher.DisposeAsync().AsTask()));
    }

    [Fact]
    public async Task Slow_watcher_delays_nobody_and_continues_with_the_latest_value()
    {
        await StartViewAsync();
        await using var slow = View.WatchAsync("ann").GetAsyncEnumerator();
        Assert.True(await slow.MoveNextAsync());
        await using var quick = new Watcher(View, "ann");

        for (var balance = 1; balance <= 3; balance++)
        {
            await Watcher.SetAsync(Store, "ann", balance);
            await quick.UntilAsync(balance);
        }

        Assert.True(await slow.MoveNextAsync());
        Assert.Equal(3, slow.Current);
    }

    [Fact]
    public async Task Read_is_cancelled_only_when_the_last_watcher_has_left()
    {
        var reading = new TaskCompletionSource<CancellationToken>();
        _readAsync = async (_, _, token) =>
        {
            reading.SetResult(token);
            await Task.Delay(Timeout.Infinite, token);
            return 0;
        };
        await StartViewAsync();
        var first = new Watcher(View, "ann");
        var second = new Watcher(View, "ann");
        var token = await reading.Task.WaitAsync(Eventually.DefaultBound);

        await first.DisposeAsync();
        Assert.True(first.Watching.IsCanceled);
        Assert.False(token.IsCancellationRequested);

        await second.DisposeAsync();
        Assert.True(token.IsCancellationRequested);
    }

    [Fact]
    public async Task Read_that_fails_in_an_outage_is_repeated()
    {
        _readAsync = (_, _, _) => _readKeys.Count == 1 ? throw new RedisUnavailableException(new IOException()) : Task.FromResult(7L);
        await StartViewAsync();

        await using var ann = new Watcher(View, "ann");

        await ann.UntilAsync(7);
    }

    [Theory]
    [InlineData(typeof(InvalidDataException))]
    [InlineData(typeof(IOException))]
    [InlineData(typeof(OperationCanceledException))]
    public async Task Other_failure_ends_only_the_current_watches_of_its_key(Type type)
    {
        var failure = (Exception)Activator.CreateInstance(type)!;
        _readAsync = async (services, id, token) =>
        {
            var balance = await Watcher.ReadBalanceAsync(services, id, token);
            return balance < 0 ? throw failure : balance;
        };
        await StartViewAsync();
        await using var first = new Watcher(View, "ann");
        await using var second = new Watcher(View, "ann");
        await using var bob = new Watcher(View, "bob");
        await Task.WhenAll(first.UntilAsync(0), second.UntilAsync(0));

        await Watcher.SetAsync(Store, "ann", -1);

        Assert.Same(failure, await Assert.ThrowsAsync(type, () => first.Watching.WaitAsync(Eventually.DefaultBound)));
        Assert.Same(failure, await Assert.ThrowsAsync(type, () => second.Watching.WaitAsync(Eventually.DefaultBound)));
        await Watcher.SetAsync(Store, "ann", 1);
        await Watcher.SetAsync(Store, "bob", 2);
        await using var later = new Watcher(View, "ann");
        await later.UntilAsync(1);
        await bob.UntilAsync(2);
    }

    [Fact]
    public async Task Request_to_stop_the_host_ends_current_and_later_watches()
    {
        await StartViewAsync();
        await using var ann = new Watcher(View, "ann");
        await ann.UntilAsync(0);

        Get<IHostApplicationLifetime>().StopApplication();

        await ann.Watching.WaitAsync(Eventually.DefaultBound);
        Assert.Empty(await View.WatchAsync("bob").ToListAsync());
    }

    [Fact]
    public async Task Each_read_has_its_own_scope_and_no_ambient_data_of_a_watcher()
    {
        ConcurrentQueue<(Scoped Service, string? User, Activity? Span)> reads = [];
        _readAsync = (services, id, token) =>
        {
            reads.Enqueue((services.GetRequiredService<Scoped>(), s_user.Value, Activity.Current));
            s_user.Value = "a read";
            return Watcher.ReadBalanceAsync(services, id, token);
        };
        await StartViewAsync();
        s_user.Value = "the first watcher";
        using var request = new Activity("request").Start();

        await using var ann = new Watcher(View, "ann");
        await ann.UntilAsync(0);
        await Watcher.SetAsync(Store, "ann", 1);
        await ann.UntilAsync(1);

        Assert.All(reads, read => Assert.Equal((null, null), (read.User, read.Span)));
        Assert.Distinct(reads.Select(read => read.Service));
        Assert.True(reads.First().Service.IsDisposed);
    }

    [Fact]
    public async Task Message_without_a_key_makes_the_view_read_all_keys()
    {
        await StartViewAsync();
        await using var ann = new Watcher(View, "ann");
        await ann.UntilAsync(0);
        await Store.WriteAsync(tx => tx.Set("ann", new Account(1)));

        await Get<IChannels>().BroadcastAsync(new AccountChanged(null!));

        await ann.UntilAsync(1);
    }

    [Fact]
    public async Task Number_is_the_same_key_as_its_text_and_an_invalid_key_is_refused_at_once()
    {
        await StartViewAsync();
        await using var watcher = new Watcher(View, 42);
        await watcher.UntilAsync(0);

        await Watcher.SetAsync(Store, "42", 1);

        await watcher.UntilAsync(1);
        string[] invalid = [null!, "", new('a', 4097)];
        Assert.All(invalid, key => Assert.ThrowsAny<ArgumentException>(() => View.WatchAsync(key)));
    }

    [Fact]
    public async Task Second_view_of_one_type_of_value_is_refused()
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => redis
            .AddLiveView<AccountChanged, long>(changed => changed.Id, Watcher.ReadBalanceAsync)
            .AddLiveView<Audited, long>(audited => audited.Note, Watcher.ReadBalanceAsync)));

        Assert.Contains("Int64", refusal.Message, StringComparison.Ordinal);
    }

    private Task<IHost> StartViewAsync() => StartAsync(redis => redis
        .AddLiveView<AccountChanged, long>(changed => changed.Id, ReadAsync)
        .Services.AddScoped<Scoped>());

    private Task<long> ReadAsync(IServiceProvider services, string id, CancellationToken token)
    {
        _readKeys.Enqueue(id);
        return _readAsync(services, id, token);
    }

    private sealed class Scoped : IDisposable
    {
        public bool IsDisposed { get; private set; }

        public void Dispose() => IsDisposed = true;
    }
}
