using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

[Trait("Speed", "Fast")]
public sealed class MemoryNameClaimTests : NameClaimCases
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    [Fact]
    public async Task Owner_that_writes_only_in_another_partition_restores_the_list_after_a_minute()
    {
        var cinema = await StartCinemaAsync();
        var storage = cinema.Services.Deployment().Store.Storage;
        await WriteAsync(cinema, 3, new CinemaSeat());
        await LoseListAsync(cinema, 0);
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        await WriteAsync(cinema, 3, new CinemaSeat());

        await Eventually.TrueAsync(
            async () => await storage.ReadAsync($"seat:catalog:{Rows.TagOf(0)}:owners", default) is { Value: not null },
            "the list exists again");
        await AssertCinemaOwnsSeatsAsync(cinema, await StartAirlineAsync());
    }

    protected override void Connect(HostApplicationBuilder builder)
    {
        base.Connect(builder);
        builder.Services.UseInMemoryRedis(_redis);
    }
}

public sealed class ClusterNameClaimTests(ClusterFixture servers) : NameClaimCases, IClassFixture<ClusterFixture>
{
    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }
}

public sealed class RedisUserNameClaimTests(RedisFixture servers) : NameClaimCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        await servers.FlushAsync();
        var rules = new RedisAccessRules("shop").Records("seat", "meal").Publishes(Stream).Locks("lock:usher");
        ConnectionString = $"{servers.ConnectionString},{await servers.Redis.AddUserAsync(rules)}";
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task Concurrent_first_commits_do_not_conflict_over_their_claim(int partition)
    {
        var cinema = await StartCinemaAsync(redis => redis.Partition(Rows).Event<Credited>(credited => credited.AccountId));
        var runs = 0;

        await Task.WhenAll(Enumerable.Range(0, 50).Select(_ => cinema.Store().WriteAsync(tx =>
        {
            Interlocked.Increment(ref runs);
            tx.Publish(new Credited(IdIn(partition)));
        })));

        Assert.Equal(50, runs);
    }

    [Fact]
    public async Task First_partition_has_the_list_in_the_format_of_version_0_4()
    {
        await WriteAsync(await StartCinemaAsync(), 3, new CinemaSeat());

        var stored = Assert.Single(await servers.Redis.OnEachPrimaryAsync("GET", $"seat:catalog:{Rows.TagOf(0)}:owners"));

        Assert.Matches(@"^[0-9a-f]{16} Cinema\t[\w.]+\.CinemaSeat, [\w.]+$", $"{stored}");
    }
}

/// <summary>A claim of a name is as safe as the write that needs it, in the first partition and in any other.</summary>
public abstract class NameClaimCases : SeatHosts
{
    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task First_write_in_any_partition_claims_the_name_in_all(int partition)
    {
        var cinema = await StartCinemaAsync();

        await WriteAsync(cinema, partition, new CinemaSeat());

        await AssertCinemaOwnsSeatsAsync(cinema, await StartAirlineAsync());
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(0, 3)]
    [InlineData(3, 5)]
    public async Task Only_one_of_two_concurrent_first_writers_gets_the_name(int ofCinema, int ofAirline)
    {
        var cinema = await StartCinemaAsync();
        var airline = await StartAirlineAsync();

        var failures = await Task.WhenAll(
            Record.ExceptionAsync(() => WriteAsync(cinema, ofCinema, new CinemaSeat())).AsTask(),
            Record.ExceptionAsync(() => WriteAsync(airline, ofAirline, new AirlineSeat())).AsTask());

        Assert.IsType<InvalidOperationException>(Assert.Single(failures, failure => failure is not null));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task Transaction_that_is_refused_for_its_second_name_does_not_claim_its_first(int partition)
    {
        var cinema = await StartCinemaAsync();
        var airline = await StartAirlineAsync();
        await WriteAsync(cinema, 5, new CinemaMeal());

        await AssertRefusedAsync(airline.Store().WriteAsync(tx =>
        {
            tx.Set(IdIn(partition), new AirlineSeat());
            tx.Set(IdIn(partition), new AirlineMeal());
        }));

        await WriteAsync(cinema, partition, new CinemaSeat());
        await AssertCinemaOwnsSeatsAsync(cinema, airline);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task Transaction_with_a_lost_lease_claims_nothing(int partition)
    {
        var cinema = await StartCinemaAsync();
        var airline = await StartAirlineAsync();
        var lease = await airline.Services.GetRequiredService<ILeaseProvider>().AcquireAsync($"lock:usher:{Rows.TagOf(partition)}");

        await Assert.ThrowsAsync<LeaseLostException>(() => airline.Store().TransactAsync(
            async tx =>
            {
                tx.Set(IdIn(partition), new AirlineSeat());
                await lease.DisposeAsync();
            },
            new RedisTransactionOptions { Leases = [lease] }));

        await WriteAsync(cinema, partition, new CinemaSeat());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task Run_with_an_outdated_read_claims_nothing(int partition)
    {
        var cinema = await StartCinemaAsync();
        var airline = await StartAirlineAsync();
        var hasRead = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var hasChanged = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var booking = airline.Store().TransactAsync(async tx =>
        {
            var meal = await tx.GetAsync<AirlineMeal>(IdIn(partition));
            hasRead.TrySetResult();
            await hasChanged.Task;
            if (meal is null)
            {
                tx.Set(IdIn(partition), new AirlineSeat());
            }
        });

        await hasRead.Task.WaitAsync(Eventually.DefaultBound);
        await WriteAsync(airline, partition, new AirlineMeal());
        hasChanged.SetResult();
        await booking;

        await WriteAsync(cinema, partition, new CinemaSeat());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task Next_write_of_a_running_owner_restores_a_lost_list(int partition)
    {
        var cinema = await StartCinemaAsync();
        await WriteAsync(cinema, partition, new CinemaSeat());
        await LoseListAsync(cinema, 0);
        await LoseListAsync(cinema, partition);

        await WriteAsync(cinema, partition, new CinemaSeat());

        await AssertCinemaOwnsSeatsAsync(await StartCinemaAsync(), await StartAirlineAsync());
    }

    [Fact]
    public async Task Copy_protects_its_records_after_another_service_has_taken_the_lost_list()
    {
        var cinema = await StartCinemaAsync();
        var airline = await StartAirlineAsync();
        await WriteAsync(cinema, 3, new CinemaSeat());
        await LoseListAsync(cinema, 0);
        await WriteAsync(airline, 0, new AirlineSeat());

        await AssertRefusedAsync(WriteAsync(airline, 3, new AirlineSeat()));

        await WriteAsync(await StartCinemaAsync(), 3, new CinemaSeat());
    }

    /// <summary>Deletes the owners of the seats in one partition, as a failover or a restore can.</summary>
    protected static Task LoseListAsync(IHost host, int partition)
    {
        var key = $"seat:catalog:{Rows.TagOf(partition)}:owners";
        return host.Services.Deployment().Store.RunSystemAsync(tx => Task.FromResult(tx.Write(key, value: null)), null, default);
    }
}
