namespace AspireRedis.Benchmarks.Streams;

/// <summary>Observes consumers in other processes.</summary>
internal static class Readers
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    /// <summary>Waits until a consumer is blocked in a read, or listens for the new events of a stream.</summary>
    public static async Task SeenAsync(StreamClient client, string key)
    {
        using var deadline = new CancellationTokenSource(s_bound);
        while (true)
        {
            var clients = (string)(await client.Database.ExecuteAsync("CLIENT", "LIST"))!;
            var channels = await client.Database.ExecuteAsync("PUBSUB", "CHANNELS", $"*{key}");
            if (channels.Length > 0 || clients.Contains(" flags=b ", StringComparison.Ordinal))
            {
                return;
            }

            await Task.Delay(20, deadline.Token);
        }
    }
}
