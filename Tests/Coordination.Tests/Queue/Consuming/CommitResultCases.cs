using System.Collections.Concurrent;
using System.Reflection;
using AspireRedis.Coordination.Common;
using AspireRedis.Harness;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>The result of a final commit whose function has one, on Redis and in memory.</summary>
public abstract class CommitResultCases : TestHosts
{
    private readonly string _name = $"{Guid.NewGuid():N}";
    private readonly ConcurrentQueue<FinalCommitResult<bool>> _results = [];

    [Fact]
    public async Task Handler_reads_the_result_of_its_function_unless_its_event_is_a_duplicate()
    {
        OnEvent = async (_, context, token) => _results.Enqueue(await context.CommitAsync(tx => TrySellAsync(tx), token));
        await StartAsync(redis => redis
            .ConfigureEvent<Credited>(events => events.Stream = $"events:{_name}")
            .AddHandler<Credited, Handler>("bank"));
        await Store.WriteAsync(tx => tx.Set(_name, new Account(1)));

        foreach (var id in new[] { "sold", "sold-out", "sold" })
        {
            await HandleAsync(() => Events.PublishAsync(new Credited("ann"), new() { EventId = id }));
        }

        var results = _results.ToArray();
        Assert.Equal([true, true, false], results.Select(result => result.HasCommitted));
        Assert.Equal([true, false], results[..2].Select(result => result.Result));
        Assert.Contains("HasCommitted", Assert.Throws<InvalidOperationException>(() => results[2].Result).Message, StringComparison.Ordinal);
        Assert.Equal(0, await BalanceAsync(_name));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Result_of_a_job_or_a_batch_is_from_the_run_that_has_committed(bool isJob)
    {
        await StartAsync(redis => redis
            .ConfigureEvent<Credited>(events => events.Stream = $"events:{_name}")
            .AddBatchHandler<Credited, Seller>("bank")
            .AddRecurringJob<Seller>(_name, "0 0 29 2 *")
            .Services.AddSingleton(this));
        await Store.WriteAsync(tx => tx.Set(_name, new Account(1)));

        await HandleAsync(() => isJob ? Get<IRecurringJobs>().RunNowAsync(_name) : Events.PublishAsync(new Credited("ann")));

        var result = Assert.Single(_results);
        Assert.Equal((true, false), (result.HasCommitted, result.Result));
    }

    [Fact]
    public void Use_as_a_boolean_is_a_compiler_error_that_names_both_properties()
    {
        var conversion = typeof(FinalCommitResult<bool>).GetMethods().Single(method => method.Name.StartsWith("op_", StringComparison.Ordinal));

        var refusal = conversion.GetCustomAttribute<ObsoleteAttribute>()!;

        Assert.True(refusal.IsError);
        Assert.Matches("HasCommitted.*Result", refusal.Message);
    }

    private async Task HandleAsync(Func<Task> startAsync)
    {
        var before = _results.Count;
        await startAsync();
        await Eventually.TrueAsync(() => _results.Count > before, "the work has committed");
    }

    private async Task<bool> TrySellAsync(IRedisTransaction tx)
    {
        if (await tx.GetAsync<Account>(_name) is not { Balance: > 0 } stock)
        {
            return false;
        }

        tx.Set(_name, new Account(stock.Balance - 1));
        return true;
    }

    /// <summary>Sells the item, but another customer buys it first, during the run that has found it.</summary>
    private async Task LoseSaleAsync(AttemptContext context)
    {
        var result = await context.CommitAsync(async tx =>
        {
            var isSold = await TrySellAsync(tx);
            if (isSold)
            {
                await Background.Start(() => Store.WriteAsync(other => other.Set(_name, new Account(0))));
            }

            return isSold;
        });
        _results.Enqueue(result);
    }

    private sealed class Seller(CommitResultCases test) : IBatchHandler<Credited>, IRecurringJob
    {
        public Task HandleAsync(EventBatch<Credited> batch, CancellationToken cancellationToken) => test.LoseSaleAsync(batch);

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => test.LoseSaleAsync(context);
    }
}

[Trait("Speed", "Fast")]
public sealed class MemoryCommitResultTests : CommitResultCases
{
    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis();
}

[Trait("Speed", "Fast")]
public sealed class RedisCommitResultTests(RedisFixture redis) : CommitResultCases, IClassFixture<RedisFixture>
{
    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;
}
