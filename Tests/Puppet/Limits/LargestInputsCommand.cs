using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet.Limits;

/// <summary>Writes and reads an input just below each limit. Any failure ends the process with an exception.</summary>
internal static class LargestInputsCommand
{
    private const int Megabyte = 1024 * 1024;

    private static readonly RecordIndex<Document, string> s_byLink = new("by-link", document => document.Link);
    private static readonly RedisTransactionOptions s_patient = new() { Timeout = TimeSpan.FromMinutes(1) };
    private static readonly TaskCompletionSource<int> s_handled = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private static readonly TaskCompletionSource<int> s_received = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public static async Task RunAsync(string connectionString)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = $"asyncTimeout=15000,{connectionString}";
        builder.Services.AddRedisCoordinationCore()
            .Configure(options => options.ApplicationName = "Puppet")
            .Record<Document>(record => record.Index(s_byLink))
            .Record<Draft>(record => record.StartsWith<Written>(written => new Draft(written.Text.Length)))
            .AddHandler<Sent, Receiver>("receivers")
            .AddChannelHandler<Sent, Receiver>();
        using var host = builder.Build();
        await host.StartAsync();
        var store = host.Services.GetRequiredService<IRedisStore>();

        await UseLargestValuesAsync(store);
        await UseLargestTransactionsAsync(store);
        await host.StopAsync();
        Console.WriteLine($"heap {GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / Megabyte} MB");
    }

    private static async Task UseLargestValuesAsync(IRedisStore store)
    {
        var text = new string('x', (3 * Megabyte) - 5000);
        var key = new string('k', 4096);
        var id = new string('i', 512);
        Dictionary<string, string> headers = new() { ["h"] = new string('h', (64 * 1024) - 1) };

        await store.WriteAsync(tx => tx.Set(id, new Document(text, key)), s_patient);
        Expect(text.Length, (await store.Query(s_byLink, key).ToPageAsync()).Items[0].Value.Text.Length);

        await store.TransactAsync(tx => tx.AppendAsync<Draft>("large", new Written(text)), s_patient);
        Expect(text.Length, (await store.GetAtVersionAsync<Draft>("large", 1))!.Length);

        await store.WriteAsync(WriteLargestCommit, s_patient);
        Expect(text.Length, await s_handled.Task);
        Expect(text.Length, await s_received.Task);

        void WriteLargestCommit(IRedisTransaction tx)
        {
            tx.Publish(new Sent(text), headers, key);
            tx.Broadcast(new Sent(text));
            tx.Schedule(new Sent(text[..((2 * Megabyte) - 70_000)]), TimeSpan.FromDays(1), key);
        }
    }

    private static async Task UseLargestTransactionsAsync(IRedisStore store)
    {
        await store.TransactAsync(ReadAndAppendAsync, s_patient);
        Expect(1, (await store.GetAsync<Draft>("9999"))!.Length);

        static async Task ReadAndAppendAsync(IRedisTransaction tx)
        {
            await Task.WhenAll(Enumerable.Range(0, 50_000).Select(number => tx.GetAsync<Draft>($"{number}")));
            await Task.WhenAll(Enumerable.Range(0, 10_000).Select(number => tx.AppendAsync<Draft>($"{number}", new Written("x"))));
        }
    }

    private static void Expect(int expected, int actual) => ArgumentOutOfRangeException.ThrowIfNotEqual(actual, expected);

    [RedisName("document")]
    private sealed record Document(string Text, string Link);

    [RedisName("draft")]
    private sealed record Draft(int Length);

    [RedisName("written")]
    private sealed record Written(string Text);

    [RedisName("sent")]
    private sealed record Sent(string Text);

    private sealed class Receiver : IEventHandler<Sent>, IChannelHandler<Sent>
    {
        public Task HandleAsync(Sent message, EventContext context, CancellationToken cancellationToken)
        {
            s_handled.TrySetResult(message.Text.Length);
            return Task.CompletedTask;
        }

        public Task HandleAsync(Sent message, CancellationToken cancellationToken)
        {
            s_received.TrySetResult(message.Text.Length);
            return Task.CompletedTask;
        }
    }
}
