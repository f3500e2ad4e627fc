namespace AspireRedis.Shop.Tests.Deployment;

/// <summary>Lets three hosts fail under load. Each failure begins as soon as all servers have recovered from the previous one.</summary>
[Collection(ComposeShop.OneAtATime)]
[Trait("Speed", "Long")]
public sealed class RandomFailureTests(ITestOutputHelper output)
{
    // In the scripts, $leader is the host of the primary, $host is any host, and $seconds is the duration of the failure.
    private static readonly Failure[] s_inEachSequence =
    [
        new("primary stalls, is replaced, wakes and restarts", """
            docker pause $(redis $leader)
            eventually is_replaced $leader
            sleep $seconds
            docker unpause $(redis $leader)
            sleep $((seconds % 3))
            docker restart $(redis $leader)
            """),
        new("primary loses power and returns unnoticed", """
            ask_sentinels set shop down-after-milliseconds 600000
            cut_power $leader $(nodes $leader)
            docker start $(nodes $leader)
            eventually is_whole
            [ $(primary) = $leader ]
            ask_sentinels set shop down-after-milliseconds 2000
            """),
    ];

    private static readonly Failure[] s_others =
    [
        new("server crashes", "docker kill $(redis $host); sleep $seconds; docker start $(redis $host)"),
        new("server stalls", "docker pause $(redis $host); sleep $seconds; docker unpause $(redis $host)"),
        new("host stalls", "docker pause $(nodes $host); sleep $seconds; docker unpause $(nodes $host)"),
        new("host loses power", "cut_power $host $(nodes $host); sleep $seconds; docker start $(nodes $host)"),
        new("host loses its disk", "lose_data $host; sleep $seconds; docker start $(nodes $host)"),
        new("host is updated", "on $host docker compose up -d --no-deps --force-recreate sentinel redis"),
        new("all hosts lose power", "cut_all_power; docker start $(nodes $host); sleep $seconds; docker start $(nodes 1 2 3)"),
    ];

    [ComposeTheory]
    [InlineData("8.0", 1)]
    [InlineData("8.0", 6)]
    [InlineData("8.0", 11)]
    [InlineData("8.8", 16)]
    [InlineData("8.8", 21)]
    [InlineData("8.8", 26)]
    public async Task Five_random_failure_sequences_lose_no_order_and_leave_failover_working(
        string version, int firstSeed)
    {
        await using var shop = new ComposeShop();
        await shop.StartHostsAsync(version);

        foreach (var seed in Enumerable.Range(firstSeed, 5))
        {
            await RunSequenceAsync(shop, seed);
        }

        await shop.AssertFailoverWorksAsync();
    }

    private async Task RunSequenceAsync(ComposeShop shop, int seed)
    {
        var random = new Random(seed);
        Failure[] failures = [.. s_inEachSequence, s_others[seed % s_others.Length]];
        random.Shuffle(failures);

        foreach (var failure in failures)
        {
            // Two of three failures hit the primary.
            var distance = random.Next(3) == 0 ? random.Next(1, 3) : 0;
            var seconds = random.Next(6);
            var load = await shop.OrderDuringAsync(shop.RunAsync($"""
                eventually is_whole
                leader=$(primary)
                host=$(((leader + {distance} - 1) % 3 + 1))
                seconds={seconds}
                {failure.Script}
                eventually is_whole
                """), customers: 2);
            output.WriteLine($"Seed {seed}, test{shop.Port}: {failure.Name} (primary + {distance}, {seconds} s): {load}");
            await shop.OrderAsync(1);
        }

        await shop.AssertNoOrderIsLostAsync();
        output.WriteLine($"Seed {seed}: all {shop.Orders} orders exist.");
    }

    private sealed record Failure(string Name, string Script);
}
