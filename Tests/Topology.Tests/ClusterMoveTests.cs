using AspireRedis.LocalServers;

namespace AspireRedis.Topology.Tests;

[Trait("Speed", "Long")]
public sealed class ClusterMoveTests
{
    private const int Keys = 300;
    private const int Rounds = 10;

    /// <summary>
    /// Tests concurrent moves between all primaries. A node does not respond while it sends keys. Three nodes that sent keys to each other
    /// once waited for one another until the cluster marked them as failed.
    /// </summary>
    [Fact]
    public async Task Slots_moved_between_shards_concurrently_in_a_cycle_keep_all_their_keys()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(new() { ReplicasPerPrimary = 0 }));
        var primaries = cluster.Topology.Primaries;
        // Selects one slot from each primary, and fills it with keys.
        var slots = new int[primaries.Count];
        for (var (i, key) = (0, 0); i < primaries.Count; key++)
        {
            var slot = await cluster.Control.ExecuteAsync(primaries[i], CancellationToken.None, "CLUSTER", "KEYSLOT", $"{{{key}}}");
            slots[i] = (int)(long)slot!;
            if (await cluster.PrimaryOfAsync(slots[i]) == primaries[i])
            {
                await cluster.Control.ExecuteAsync(primaries[i++], CancellationToken.None, "EVAL",
                    "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, string.rep('x', 20000)) end", "1", $"{{{key}}}", $"{Keys}");
            }
        }

        for (var round = 0; round < Rounds; round++)
        {
            await Task.WhenAll(slots.Select(async (slot, i) =>
            {
                var (from, to) = (primaries[(i + round) % primaries.Count], primaries[(i + round + 1) % primaries.Count]);
                await cluster.MoveSlotAsync(slot, from, to);
            }));
        }

        foreach (var (slot, i) in slots.Select((s, i) => (s, i)))
        {
            var primary = primaries[(i + Rounds) % primaries.Count];
            Assert.Equal(primary, await cluster.PrimaryOfAsync(slot));
            Assert.Equal((long)Keys,
                await cluster.Control.ExecuteAsync(primary, CancellationToken.None, "CLUSTER", "COUNTKEYSINSLOT", $"{slot}"));
        }
    }
}
