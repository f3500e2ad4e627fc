using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace AspireRedis.Pages.Tests;

public sealed class SagaPageTests(Chromium chromium) : IClassFixture<Chromium>
{
    [Fact]
    public async Task List_of_sagas_is_audited_without_control_characters()
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, trip => trip.Step<BookHotel>("hotel"));

        await Eventually.HoldsAsync(() => host.QueryAsync("sagas?name=trip&status=running&step=a%1B[2K%08b"), "the page knows the saga");

        Assert.Contains("vic from 127.0.0.1 read /operations/api/sagas with name=trip, status=running, step=a [2K b.", host.Audit);
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Operator_retries_cancels_and_skips_in_a_saga_of_another_service()
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, trip => trip.Step<BookHotel>("hotel", step =>
        {
            step.MaxAttempts = 6;
            step.MaxUndoAttempts = 1;
            step.RetryDelay = TimeSpan.FromMinutes(5);
        }));
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.PressAsync(tab.Link("Sagas"));
        await tab.PressAsync(tab.Link("hotel"));
        await tab.ShowsAsync("hotel, attempt 2 of 6, next at");
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync("sagas");
        await tab.ShowStoryAsync("trip-7");
        await tab.PressAsync(tab.Link("Saga trip"));
        await tab.PressAsync(tab.Button("Retry now"));
        await tab.ShowsAsync("Attempt 2 of 6 failed: IOException: The hotel has refused [hidden].");
        await tab.PressAsync(tab.Button("Cancel the saga"));
        await tab.PressAsync(tab.Button("Undo its steps"));
        await tab.ShowsAsync("Stuck undo of hotel");
        await tab.ShowsAsync("Idempotency key of hotel: ");
        await tab.AssertAccessibleAsync();
        await tab.TakePictureAsync("saga");

        await host.ActAsync("sagas/skip", new { name = "trip", id = "trip-7", visit = 1 }, HttpStatusCode.Conflict);
        Assert.DoesNotMatch("swordfish|Oslo", (await host.QueryAsync("sagas?name=trip&id=trip-7")).GetRawText());

        await tab.PressAsync(tab.Link("Overview"));
        await tab.PressAsync(tab.Finding("stuck-sagas:trip"));
        await tab.PressAsync(tab.Link("trip-7"));
        await tab.PressAsync(tab.Button("Skip the undo of hotel"));
        await tab.PressAsync(tab.Button("Skip it"));
        await tab.ShowsAsync("Undone 1 skipped by an operator, kept until");

        string[] others = ["trip-8", "trip-9"];
        var store = travel.Services.GetRequiredService<IRedisStore>();
        await store.WriteAsync(tx => Array.ForEach(others, id => tx.Start(id, new Trip("Rome", "swordfish"))));
        await Eventually.TrueAsync(async () => await CountAsync(SagaStatus.Running, "hotel") == 2, "both wait for a retry");
        await tab.PressAsync(tab.Link("Sagas"));
        await tab.PressAsync(tab.Link("hotel"));
        await tab.PressAsync(tab.Button("Skip hotel in all"));
        await tab.ShowsAsync("Skip hotel in 2 running sagas?");
        await tab.PressAsync(tab.Button("Skip it in all"));
        await Eventually.TrueAsync(async () => await CountAsync(SagaStatus.Completed, step: null) == 2, "both are completed");
        await travel.StopAsync();

        async Task<int> CountAsync(SagaStatus status, string? step)
            => (await travel.Services.GetRequiredService<ISagas>().ListAsync<Trip>(status, step)).Items.Count;
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Operator_sees_a_waiting_cancellation_and_decides_an_unknown_outcome()
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, trip => trip
            .Step<SendTicket>("ticket", step => step.IsPivot = true)
            .WaitFor<Arrived>("arrival", Timeout.InfiniteTimeSpan));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.PressAsync(tab.Link("Sagas"));
        await tab.PressAsync(tab.Link("trip-7"));
        await tab.ShowsAsync("outcome unknown");

        await tab.PressAsync(tab.Button("Cancel the saga"));
        await tab.PressAsync(tab.Button("Request the cancellation"));
        await tab.ShowsAsync("outcome unknown, a cancellation waits");
        await tab.TakePictureAsync("saga-pivot");
        await tab.PressAsync(tab.Button("Skip ticket"));
        await tab.PressAsync(tab.Button("Skip it"));
        await tab.ShowsAsync("after the pivot ticket, a cancellation waits");
        await tab.PressAsync(tab.Button("Abort the saga"));
        await tab.PressAsync(tab.Button("Abort it"));

        await tab.ShowsAsync("Stopped some work was kept");
        await travel.StopAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Operator_ends_a_saga_whose_OnEnd_keeps_failing()
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, trip => trip
            .WaitFor<Arrived>("arrival", TimeSpan.FromMilliseconds(1), onTimeout: state => state)
            .OnEnd((_, _) => Task.FromException(new FormatException("The address is invalid."))));
        var sagas = travel.Services.GetRequiredService<ISagas>();
        await Eventually.TrueAsync(async () => await sagas.GetAsync<Trip>("trip-7") is { Status: SagaStatus.Stuck }, "it is stuck");
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.PressAsync(tab.Link("Sagas"));
        await tab.PressAsync(tab.Link("trip-7"));

        await host.ActAsync("sagas/cancel", new { name = "trip", id = "trip-7", visit = 1 }, HttpStatusCode.Conflict);
        await tab.PressAsync(tab.Button("Skip OnEnd"));
        await tab.PressAsync(tab.Button("Skip it"));

        await tab.ShowsAsync("Completed 1 skipped by an operator");
        await travel.StopAsync();
    }

    [Theory]
    [InlineData("99999999999999999999999")]
    [InlineData("3")]
    [InlineData("Stuck,Running")]
    public async Task Status_that_is_not_a_name_is_a_bad_request(string status)
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, trip => trip.Step<BookHotel>("hotel"));
        await Eventually.HoldsAsync(() => host.QueryAsync("sagas?name=trip&status=running"), "the page knows the saga");
        using var http = host.ClientOf("vic");

        using var response = await http.GetAsync($"sagas?name=trip&status={status}");

        Assert.Equal(HttpStatusCode.BadRequest, response.StatusCode);
    }

    [ProgramTheory(RequiredProgram.Chromium)]
    [InlineData("Abort all", "Abort 1 stuck saga at ticket?", "Abort them", SagaStatus.Stuck)]
    [InlineData("Skip ticket in all", "Skip ticket in 1 stuck saga?", "Skip it in all", SagaStatus.Stuck)]
    [InlineData("Cancel all", "Cancel 1 waiting saga?", "Cancel them", SagaStatus.Waiting)]
    public async Task Bulk_repair_spares_sagas_that_arrive_during_the_confirmation(
        string action, string question, string answer, SagaStatus status)
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, status == SagaStatus.Stuck ? DeclareStuckPivot : DeclareWait);
        var sagas = travel.Services.GetRequiredService<ISagas>();
        await Eventually.TrueAsync(async () => (await ListAsync()).Count == 1, "the first saga has the status");
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Sagas").ClickAsync();
        await tab.Link("ticket").ClickAsync();
        await Expect(tab.Link("ticket")).ToHaveAttributeAsync("aria-current", "true");
        await tab.Button(action).ClickAsync();
        await tab.ShowsAsync(question);

        string[] later = ["trip-1", "trip-2", "trip-3"];
        var store = travel.Services.GetRequiredService<IRedisStore>();
        await store.WriteAsync(tx => Array.ForEach(later, id => tx.Start(id, new Trip("Rome", ""))));
        await Eventually.TrueAsync(async () => (await ListAsync()).Count == 4, "the later sagas have the status");
        await tab.AnswerAsync(answer);

        await tab.ShowsAsync("is queued for 1 saga.");
        await Eventually.TrueAsync(async () => (await sagas.GetAsync<Trip>("trip-7"))!.HasEnded, "the first saga has ended");
        Assert.Equal(later, await ListAsync());
        await travel.StopAsync();

        async Task<List<string>> ListAsync() => [.. (await sagas.ListAsync<Trip>(status)).Items.Select(saga => saga.Id).Order()];
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Timer_of_a_saga_can_be_neither_run_nor_cancelled()
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, DeclareWait);
        const string Timers = "events?state=scheduled&stream=saga:trip";
        await Eventually.TrueAsync(async () => (await host.ListAsync(Timers)).Count == 1, "the page lists the timeout");
        await using var tab = await OpenPage.SignInAsync(chromium, host);

        await tab.Link("Scheduled").ClickAsync();
        await tab.Button("trip").ClickAsync();

        await tab.ShowsAsync("This timer continues a saga of the type trip.");
        await Expect(tab.Page.GetByRole(AriaRole.Dialog).GetByRole(AriaRole.Button)).ToHaveTextAsync(["Close"]);
        var timer = Assert.Single(await host.ListAsync(Timers));
        var request = new { stream = "saga:trip", id = timer.Text("id"), eventId = timer.Field("event_id") };
        await host.ActAsync("timers/cancel", request, HttpStatusCode.Conflict);
        await travel.StopAsync();
    }

    [ProgramFact(RequiredProgram.Chromium)]
    public async Task Double_click_retries_a_saga_once()
    {
        await using var host = await PageHost.StartAsync();
        using var travel = await StartTravelAsync(host, trip => trip.Step<BookHotel>("hotel", step => step.RetryDelay = TimeSpan.FromMinutes(5)));
        await using var tab = await OpenPage.SignInAsync(chromium, host);
        await tab.Link("Sagas").ClickAsync();
        await tab.Link("trip-7").ClickAsync();
        await tab.ShowsAsync("hotel, attempt 2 of");

        await tab.Button("Retry now").DblClickAsync();

        await tab.ShowsAsync("hotel, attempt 3 of");
        Assert.Single(host.Actions);
        await travel.StopAsync();
    }

    private static void DeclareWait(SagaBuilder<Trip> trip) => trip.WaitFor<Arrived>("ticket", TimeSpan.FromDays(1));

    private static void DeclareStuckPivot(SagaBuilder<Trip> trip) => trip.Step<SendTicket>("ticket", step =>
    {
        step.IsPivot = true;
        step.MaxAttempts = 1;
    });

    private static async Task<IHost> StartTravelAsync(PageHost host, Action<SagaBuilder<Trip>> declare)
    {
        var builder = TestHost.CreateBuilder(host.ConnectionString, "travel");
        builder.AddRedisCoordination().NamedAfterHost().AddSaga(declare);
        var travel = await TestHost.BuildAndStartAsync(builder);
        await travel.Services.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Start("trip-7", new Trip("Oslo", "swordfish")));
        return travel;
    }

    [RedisName("arrived")]
    private sealed record Arrived;

    [RedisName("trip")]
    private sealed record Trip(string City, string Password);

    private sealed class SendTicket : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException("The reply was lost.");
    }

    private sealed class BookHotel : IStep<Trip>, IUndo<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException($"The hotel has refused {state.Password}.");

        public Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => throw new IOException("The hotel does not answer.");
    }
}
