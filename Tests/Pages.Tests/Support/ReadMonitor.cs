using System.Globalization;
using System.Net.Sockets;

namespace AspireRedis.Pages.Tests.Support;

/// <summary>Watches a server with MONITOR, and finds the command or script that asks for the most entries.</summary>
internal sealed class ReadMonitor
{
    private const long Unlimited = int.MaxValue;

    private readonly TcpClient _client;
    private readonly Task<(long Entries, string Command)> _watching;

    private ReadMonitor(TcpClient client, StreamReader reader)
    {
        _client = client;
        _watching = Task.Run(() => WatchAsync(reader));
    }

    public static async Task<ReadMonitor> StartAsync(int port)
    {
        var client = new TcpClient("127.0.0.1", port);
        var reader = new StreamReader(client.GetStream());
        await client.Client.SendAsync("MONITOR\r\n"u8.ToArray());
        Assert.Equal("+OK", await reader.ReadLineAsync());
        return new ReadMonitor(client, reader);
    }

    public async Task<(long Entries, string Command)> StopAsync()
    {
        using (_client)
        {
            await _client.Client.SendAsync("QUIT\r\n"u8.ToArray());
            return await _watching;
        }
    }

    private static async Task<(long Entries, string Command)> WatchAsync(StreamReader reader)
    {
        var largest = (Entries: 0L, Command: "");
        var call = (Entries: 0L, Command: "");
        while (await reader.ReadLineAsync() is { } line and not "+OK")
        {
            // The commands of a script follow its own line.
            if (!line.Contains(" lua] ", StringComparison.Ordinal))
            {
                call = (0, line);
            }
            var entries = CountEntries(line[(line.IndexOf('"', StringComparison.Ordinal) + 1)..^1].Split("\" \""));
            call = (call.Entries + entries, entries > call.Entries ? line : call.Command);
            largest = call.Entries > largest.Entries ? call : largest;
        }
        return largest;
    }

    private static long CountEntries(string[] command)
    {
        var isOfTimers = command is [_, var key, ..] && key.Contains(":schedule", StringComparison.Ordinal);
        return command switch
        {
            // If no entry precedes the start, Redis 7.0 reads the whole stream in spite of COUNT.
            ["XREVRANGE", _, "0-0", ..] => Unlimited,
            [.., "COUNT", var count] => Number(count),
            ["XRANGE", _, var start, var end] when start == end => 1,
            ["XRANGE" or "XREVRANGE" or "KEYS", ..] => Unlimited,
            ["XPENDING", _, _, _, _, var count] => Number(count),
            _ when Array.IndexOf(command, "LIMIT") is > 0 and var at => Number(command[at + 1]) + Number(command[at + 2]),
            ["ZRANGE", _, var first, var last, ..] when last != "-1" && !command.Contains("BYSCORE") => Number(last) - Number(first) + 1,
            ["ZRANGE" or "ZRANGEBYSCORE" or "HGETALL" or "HKEYS" or "HVALS", ..] when isOfTimers => Unlimited,
            _ => 1,
        };
    }

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);
}
