using AspireRedis.Coordination;
using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Agent;

/// <summary>Tests Sentinel failovers within the active region.</summary>
public sealed class FailoverTests : OwnRegionsTests
{
    [Fact]
    public async Task Standby_that_is_ahead_after_a_failover_discards_its_surplus_and_reconnects()
    {
        var (a, _, inB) = await Regions.ActivateAsync();
        var primary = Regions[A].Topology.Primary;
        var replica = Regions[A].Topology.Replicas[0];

        // From now on, the replica receives no data, but Sentinel may still promote it.
        await Regions.ExecuteAsync(A, replica, "CONFIG", "SET", "masterauth", "wrong");
        await Regions.ExecuteAsync(A, replica, "CLIENT", "KILL", "TYPE", "master");
        await a.WriteAsync();
        var surplus = a.Acknowledged.Last();
        await Eventually.TrueAsync(async () => (await Regions.NumbersAsync(B)).Contains(surplus), "region B has the write");
        Regions[A][primary].Kill();
        await Regions[A].WaitForPrimaryOtherThanAsync(primary);
        await SharedRegions.AcceptsAsync(a);

        await Eventually.HoldsAsync(
            async () => Assert.Equal(await a.ReadAsync(), await Regions.NumbersAsync(B)), "the regions are equal", TwoRegions.Bound);
        Assert.Equal([surplus], a.Acknowledged.Except(await a.ReadAsync()));
        Assert.Contains(Regions.Log, line => line.Contains("discards", StringComparison.Ordinal));
        Assert.Null(inB.Attention);
    }

    [Fact]
    public async Task Agent_does_not_demote_a_replica_that_the_Sentinels_are_promoting()
    {
        var (_, inA, _) = await Regions.ActivateAsync();
        var replica = Regions[A].Topology.Replicas[0];
        await inA.DisposeAsync();

        // The first step of a failover. The Sentinels still name the old primary.
        await Regions.ExecuteAsync(A, replica, "REPLICAOF", "NO", "ONE");
        await Regions.StartAgentAsync(A);
        var stamps = new HashSet<object?>();
        await Eventually.TrueAsync(
            async () => stamps.Add(await Regions.ExecuteAsync(A, Regions[A].Topology.Primary, "GET", WritePermit.LastKey))
                && stamps.Count > 2,
            "the new agent has completed a check");

        Assert.True((await Regions.InfoAsync(A, replica)).IsPrimary);
    }

    [Fact]
    public async Task Standby_stores_no_password_of_the_active_region()
    {
        await Regions.ActivateAsync();

        foreach (var server in Regions[B].Topology.Servers)
        {
            var configuration = Directory.GetFiles(Regions[B][server].Directory, "*.conf").Single();
            Assert.DoesNotContain("secret-a", await File.ReadAllTextAsync(configuration), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Switch_stops_when_it_has_lost_its_lease()
    {
        var (a, _, _) = await Regions.ActivateAsync();
        var other = Regions.CreateOperator(B);
        var operation = Regions.CreateOperator(A);
        var steps = new List<string>();
        operation.StepDone = step =>
        {
            steps.Add(step);
            Task.Run(TakeLeaseAwayAsync).GetAwaiter().GetResult();
        };

        var stopped = await Assert.ThrowsAsync<RegionException>(() => operation.SwitchAsync(B));

        Assert.Contains("lost its lease", stopped.Message, StringComparison.Ordinal);
        Assert.Equal(["announced"], steps);
        await Eventually.HoldsAsync(() => a.WriteAsync(Durability.Region), "region A continues", TwoRegions.Bound);

        async Task TakeLeaseAwayAsync()
        {
            Regions.CutFromWitnesses(true);
            await using var lease = await other.Witnesses.TryLockAsync(
                "region-operation", TimeSpan.FromSeconds(1), TwoRegions.Bound, default);
            Regions.CutFromWitnesses(false);
        }
    }

    [Fact]
    public async Task Failover_during_a_switch_loses_no_write_of_the_new_primary()
    {
        var (_, inA, _) = await Regions.ActivateAsync();
        var primary = Regions[A].Topology.Primary;
        var operation = Regions.CreateOperator(B);
        RegionClient? client = null;
        operation.StepDone = step =>
        {
            if (step == "announced")
            {
                Task.Run(FailOverAndWriteAsync).GetAwaiter().GetResult();
            }
        };

        // Without an agent, the new primary gets no epoch that would stop the switch.
        await inA.DisposeAsync();
        await Regions.ExecuteAsync(A, primary, "EXPIRE", WritePermit.Key, 600);
        await Record.ExceptionAsync(() => operation.SwitchAsync(B));

        Assert.Empty(client!.Acknowledged.Except(await Regions.NumbersAsync(B)));

        async Task FailOverAndWriteAsync()
        {
            var sentinel = Regions[A][Regions[A].Topology.Sentinels[0]];
            await Eventually.HoldsAsync(
                () => sentinel.ExecuteAsync(CancellationToken.None, "SENTINEL", "FAILOVER", "shop-a"), "a failover starts");
            await Regions[A].WaitForPrimaryOtherThanAsync(primary);
            client = await Regions.ConnectAsync(A);
            await Record.ExceptionAsync(() => client.WriteAsync());
        }
    }

    [Fact]
    public async Task Region_that_cannot_fail_over_lets_its_lease_expire()
    {
        var (a, _, _) = await Regions.ActivateAsync(options => options.FailoverTimeout = options.DownAfter);

        foreach (var node in Regions[A].Topology.Sentinels.Append(Regions[A].Topology.Primary))
        {
            Regions[A][node].Kill();
        }

        var operation = await Regions.UntilLeaseExpiresAsync();
        await operation.PromoteAsync(B);
        Assert.Empty(a.Acknowledged.Except(await Regions.NumbersAsync(B)));
    }
}
