using AspireRedis.Coordination.Tests.Support.Sagas;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Checks that the limits refuse new input, but stop no saga whose data an earlier release has stored.</summary>
[Trait("Speed", "Fast")]
public sealed class SagaLimitTests : FakeClockSagaHosts
{
    private const int MaxValue = 3 * 1024 * 1024;

    private readonly string _tooLong = new('x', MaxValue + 1);

    [Fact]
    public async Task State_signal_or_reason_past_the_limit_is_refused_at_the_call()
    {
        await DeployAsync("wait");

        await RefusedAsync(() => WriteAsync(tx => tx.Start(Id, new Trip(_tooLong))));
        await RefusedAsync(() => WriteAsync(tx => tx.SendStart(Id, new Trip(_tooLong))));
        await RefusedAsync(() => ApproveAsync(_tooLong));
        await RefusedAsync(() => WriteAsync(tx => tx.Cancel<Trip>(Id, _tooLong)));

        Assert.Null(await WhenIdleAsync());
    }

    [Fact]
    public async Task State_at_the_limit_fits_into_the_message_of_a_start()
    {
        await DeployAsync("wait");

        await WriteAsync(tx => tx.SendStart(Id, new Trip(new string('x', MaxValue - """{"done":""}""".Length))));

        Assert.Equal(Waiting, (await WhenIdleAsync()).Status);
    }

    [Fact]
    public async Task Step_that_returns_too_large_a_state_is_stuck_and_undoes_nothing()
    {
        Returns("hotel", _ => new Trip(_tooLong));
        await DeployAsync("flight hotel");

        var stuck = await RunAsync();

        Assert.Equal(Stuck, stuck.Status);
        Assert.Contains($"at most {MaxValue}", stuck.Error);
        Assert.Equal("flight, hotel", CallNames);
    }

    [Fact]
    public async Task Saga_with_a_large_state_and_headers_from_an_earlier_release_completes()
    {
        Returns("hotel", call =>
        {
            call.Context.OnCommit(tx => tx.Publish(new Credited("acme"), call.Context.Headers));
            return call.Trip;
        });
        await StartAsync(redis => redis.AddSaga<Trip>(trip => trip.Step<StepWithUndo>("flight").Step<StepWithUndo>("hotel")));

        await SendWithoutLimitsAsync(SagaCommand.Start, new Trip(_tooLong), new() { ["old"] = new string('h', 100_000) });
        await Redis.WaitUntilIdleAsync();

        Assert.Equal(Completed, (await Get<ISagas>().GetAsync<Trip>(Id))?.Status);
    }

    [Fact]
    public async Task Large_signal_from_an_earlier_release_can_become_part_of_the_state()
    {
        await DeployAsync("wait hotel");
        await BeginAsync();

        await SendWithoutLimitsAsync(SagaCommand.Signal, new Approved(_tooLong));

        Assert.Equal(Completed, (await WhenIdleAsync()).Status);
    }

    private static async Task RefusedAsync(Func<Task> call)
        => Assert.Contains($"at most {MaxValue}", (await Assert.ThrowsAsync<ArgumentException>(call)).Message);

    private Task SendWithoutLimitsAsync(SagaCommand command, object value, Dictionary<string, string>? headers = null)
        => Store.WriteAsync(tx =>
        {
            var transaction = (Transaction)tx;
            var payload = SagaPayload.Of(transaction.Store.Records.Of(value.GetType()), value);
            var message = SagaMessage.Create(Id, command) with { Payload = payload, Headers = headers };
            SagaWriter.Of<Trip>(transaction.Store).Store.Send(transaction, message);
        });
}
