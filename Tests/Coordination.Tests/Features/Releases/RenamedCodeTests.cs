using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests releases whose classes have other names and another assembly, but the same names in Redis.</summary>
public sealed class RenamedCodeTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    private readonly Type _formerSeat = OtherAssembly.Declare<SeatProperties>("Cinema", "Cinema.Seat", "moved-seat");
    private readonly Type _movedSeat = OtherAssembly.Declare<SeatProperties>("Theatre", "Theatre.Halls.Place", "moved-seat");

    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Fact]
    public async Task Release_that_renames_and_moves_its_classes_is_admitted_and_so_is_its_rollback()
    {
        var formerHandler = OtherAssembly.Declare<Counting>("Cinema", "Cinema.Billing");
        var formerJob = OtherAssembly.Declare<Job>("Cinema", "Cinema.Invoices");
        await RunAsync(1, redis => Declare(redis, formerHandler, formerJob), async host =>
        {
            await HoldSeatAsync(host, _formerSeat, "ann");
            await host.Services.GetRequiredService<IRecurringJobs>().SetAsync("invoice", "tenant-1", "0 0 29 2 *");
        });

        await RunAsync(2, redis => Declare(redis, typeof(Counting), typeof(Job)), async host =>
            Assert.Equal("ann", await HoldSeatAsync(host, _movedSeat, "bob")));
        await RunAsync(1, redis => Declare(redis, formerHandler, formerJob), async host =>
            Assert.Equal("ann", await HoldSeatAsync(host, _formerSeat, "eve")));

        Assert.Empty(Warnings);

        static void Declare(RedisCoordinationBuilder redis, Type handler, Type job)
        {
            AddHandler(redis, handler, "billing");
            OtherAssembly.Call(redis.AddRecurringJob<Job>, job, "invoice", null, null);
        }
    }

    [Fact]
    public async Task Moved_class_without_a_declaration_is_compared_with_its_records()
    {
        var former = OtherAssembly.Declare<SeatProperties>("Cinema", "Cinema.Seat", "owned-seat");
        await RunAsync(1, workAsync: host => HoldSeatAsync(host, former, "ann"));

        var difference = await RefuseAsync(2);

        Assert.StartsWith("OwnedSeat no longer fits the records 'owned-seat'", difference, StringComparison.Ordinal);
    }

    [RedisName("owned-seat")]
    public sealed record OwnedSeat(string Owner);

    public class Job : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
