using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

[Trait("Speed", "Fast")]
public sealed class MemoryBatchTests : BatchCases
{
    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());

    [Fact]
    public async Task Batch_takes_effect_once_when_its_commit_reply_is_lost()
    {
        await StartBankAsync();
        _redis.LoseNextReply<Account>();

        await HandleTogetherAsync("a1 a2 b4");

        Assert.Equal((3, 4), (await BalanceAsync("a"), await BalanceAsync("b")));
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.AdvancePastBrokenRulesAsync(TimeSpan.FromSeconds(10));
        await assertions();
    }

    protected override Task PassWindowAsync() => _redis.AdvanceAsync(TimeSpan.FromHours(1));
}
