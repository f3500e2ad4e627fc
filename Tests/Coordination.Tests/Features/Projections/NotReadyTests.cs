using AspireRedis.Testing;
using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Projections;

[Trait("Speed", "Fast")]
public sealed class NotReadyTests : TestHosts
{
    private const int Refusals = 3;

    private readonly InMemoryRedis _redis = new(new TestClock());

    [Fact]
    public async Task Handler_uses_up_no_attempt_while_a_projection_is_not_ready()
    {
        OnEvent = (_, _, _) => RefuseAsync(Deliveries.Count);
        await StartHandlerAsync(group => group.MaxDeliveries = 1);

        await Events.PublishAsync(new Credited("ann"));
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        Assert.Equal([1, 1, 1, 1], Deliveries.Select(delivery => delivery.Context.DeliveryCount));
        Assert.Empty(_redis.DeadLetters());
    }

    [Fact]
    public async Task Job_uses_up_no_attempt_while_a_projection_is_not_ready()
    {
        OnJob = _ => RefuseAsync(Occurrences.Count);
        await StartAsync(redis => redis.AddRecurringJob<Handler>("report", "0 12 * * *", job => job.MaxAttempts = 1));

        await _redis.AdvanceAsync(TimeSpan.FromHours(23));

        Assert.Equal(Refusals + 1, Occurrences.Count);
        Assert.Single(Occurrences.Distinct());
    }

    [Fact]
    public async Task Request_gets_503_and_always_a_delay_of_one_second()
    {
        await using var services = new ServiceCollection()
            .AddLogging()
            .AddProblemDetails()
            .AddExceptionHandler<RedisExceptionHandler>()
            .BuildServiceProvider();
        var handler = services.GetRequiredService<IExceptionHandler>();

        for (var request = 0; request < 1000; request++)
        {
            var context = new DefaultHttpContext { RequestServices = services };
            Assert.True(await handler.TryHandleAsync(context, new ProjectionNotReadyException("row@v1"), default));
            Assert.Equal((503, "1"), (context.Response.StatusCode, $"{context.Response.Headers.RetryAfter}"));
        }
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private static Task RefuseAsync(int calls) => calls > Refusals ? Task.CompletedTask : throw new ProjectionNotReadyException("row@v1");
}
