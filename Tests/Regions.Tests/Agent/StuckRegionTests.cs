using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Agent;

/// <summary>Tests faults that must not leave both regions without writes.</summary>
public sealed class StuckRegionTests : OwnRegionsTests
{
    [Fact]
    public async Task Region_accepts_writes_again_after_its_failback_was_killed()
    {
        using var folder = new TemporaryDirectory();
        var (a, inA, _) = await Regions.ActivateAsync();
        await inA.DisposeAsync();
        var operation = await Regions.UntilLeaseExpiresAsync();
        await UntilAsync(() => operation.PromoteAsync(B), "region B is promoted");
        await KilledOperator.RunAsync(Regions, "closed", "failback", A, Path.Combine(folder.Path, "lost.ndjson"));
        await Regions.StartAgentAsync(A);
        await Regions.UntilAttachedAsync(active: B, standby: A);

        await UntilAsync(() => operation.SwitchAsync(A), "the switch succeeds");

        await SharedRegions.AcceptsAsync(a);
    }

    [Fact]
    public async Task Agent_that_loses_access_to_the_servers_lets_another_one_take_over()
    {
        await OnBothServersAsync("ACL", "SETUSER", "agent", "on", ">secret-a", "~*", "&*", "+@all");
        var blind = await Regions.StartAgentAsync(A, options => options[A].ConnectionString += ",user=agent");
        await Eventually.TrueAsync(() => blind.IsActive, "the first agent works", TwoRegions.Bound);
        var other = await Regions.StartAgentAsync(A);

        await OnBothServersAsync("ACL", "DELUSER", "agent");

        await Eventually.TrueAsync(() => other.IsActive, "the other agent works", TwoRegions.Bound);

        Task OnBothServersAsync(params object[] command)
            => Task.WhenAll(Regions[A].Topology.Servers.Select(server => Regions.ExecuteAsync(A, server, command)));
    }

    [Fact]
    public async Task Primary_with_full_memory_gets_its_write_permit()
    {
        await Regions.ActivateAsync();

        await First(A).ExecuteAsync(default, "CONFIG", "SET", "maxmemory", "1", "maxmemory-policy", "noeviction");
        await First(A).ExecuteAsync(default, "DEL", WritePermit.Key);

        await UntilAsync(async () => Assert.NotNull(await First(A).ExecuteAsync(default, "GET", WritePermit.Key)), "it has a permit");
    }

    [Fact]
    public async Task Lease_is_not_renewed_while_the_primary_rejects_its_write_permit()
    {
        var (a, _, _) = await Regions.ActivateAsync();

        await First(A).ExecuteAsync(default, "CONFIG", "SET", "min-replicas-to-write", "9");
        await Regions.UntilLeaseExpiresAsync();

        await First(A).ExecuteAsync(default, "CONFIG", "SET", "min-replicas-to-write", "0");
        await SharedRegions.AcceptsAsync(a);
    }
}
