using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests which failures of background work reach the test that waits for it.</summary>
[Trait("Speed", "Fast")]
public sealed class BrokenRuleTests : TestHosts
{
    private readonly InMemoryRedis _redis = new(new TestClock());

    [Theory]
    [InlineData("writes", "Nothing was written")]
    [InlineData("wraps the error", "Nothing was written")]
    [InlineData("writes after its commit", "Nothing was written")]
    [InlineData("commits twice", "called twice")]
    [InlineData("leaves its partition", "one partition")]
    [InlineData("exceeds a limit", "can have at most")]
    public async Task Waiting_throws_the_error_of_a_broken_rule_once(string mistake, string error)
    {
        OnEvent = async (_, context, token) =>
        {
            if (mistake is "writes after its commit" or "commits twice")
            {
                await CreditAsync(context);
            }

            await (mistake switch
            {
                "wraps the error" => throw new IOException("Failed.", await Record.ExceptionAsync(() => CreditAsync())),
                "commits twice" => CreditAsync(context),
                "leaves its partition" => context.CommitAsync(tx => tx.Set("ann", new Elsewhere(1)), token),
                "exceeds a limit" => context.CommitAsync(tx => tx.Publish(new Audited(new string('x', 20_000_000))), token),
                _ => CreditAsync(),
            });
        };
        await StartAsync(redis => redis
            .Record<Elsewhere>(record => record.Options.Partitions = new Partitions("elsewhere", 4))
            .AddHandler<Credited, Handler>("bank"));
        await Events.PublishAsync(new Credited("ann"));

        var thrown = await Assert.ThrowsAnyAsync<Exception>(() => _redis.WaitUntilIdleAsync());

        Assert.Contains(error, thrown.Message, StringComparison.Ordinal);
        await _redis.WaitUntilIdleAsync();
    }

    [Fact]
    public async Task Advancing_the_clock_throws_the_error_of_a_job()
    {
        OnJob = _ => CreditAsync();
        await StartAsync(redis => redis.AddRecurringJob<Handler>("job", "0 * * * *"));

        var thrown = await Assert.ThrowsAsync<InvalidOperationException>(() => _redis.AdvanceAsync(TimeSpan.FromHours(1)));

        Assert.Contains("context.CommitAsync", thrown.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Own_exception_of_a_handler_is_only_retried()
    {
        OnEvent = (_, context, _) => context.DeliveryCount == 1 ? throw new InvalidOperationException("Not yet.") : CreditAsync(context);
        await StartHandlerAsync();

        await Events.PublishAsync(new Credited("ann"));
        await _redis.AdvanceAsync(TimeSpan.FromSeconds(2));

        Assert.Equal((2, 1), (Deliveries.Count, await BalanceAsync()));
    }

    [Fact]
    public async Task Batch_that_exceeds_a_limit_only_as_a_whole_breaks_no_rule()
    {
        await StoreAsync();
        await Store.WriteAsync(tx => Array.ForEach(["ann", "bob"], id => tx.Publish(new Credited(id))));

        await StartAsync(redis => redis.AddBatchHandler<Credited, Reporter>("reports"));
        await _redis.AdvanceAsync(TimeSpan.FromSeconds(2));

        Assert.Equal([1, 1], _redis.Published<Audited>().Select(report => report.Note.Length));
        Assert.Equal(["2", "1", "1"], Notes);
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    [RedisName("elsewhere")]
    private sealed record Elsewhere(int Number);

    private sealed class Reporter(TestHosts test) : IBatchHandler<Credited>
    {
        public Task HandleAsync(EventBatch<Credited> batch, CancellationToken cancellationToken)
        {
            ((BrokenRuleTests)test).Notes.Enqueue($"{batch.Events.Count}");
            var length = batch.Events.Count == 1 ? 1 : 20_000_000;
            return batch.CommitAsync(tx => tx.Publish(new Audited(new string('x', length))), cancellationToken);
        }
    }
}
