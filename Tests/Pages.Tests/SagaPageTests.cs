using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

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
        await tab.PressAsync(tab.Link("Stuck sagas of the type trip: 1"));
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
        await tab.PressAsync(tab.Button("Undo its steps"));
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

    private static async Task<IHost> StartTravelAsync(PageHost host, Action<SagaBuilder<Trip>> declare)
    {
        var builder = Host.CreateEmptyApplicationBuilder(new() { ApplicationName = "travel" });
        builder.Configuration["ConnectionStrings:redis"] = host.ConnectionString;
        builder.AddRedisCoordination().AddSaga(declare);
        var travel = builder.Build();
        await travel.StartAsync();
        await travel.Services.GetRequiredService<IRedisStore>().WriteAsync(tx => tx.Start("trip-7", new Trip("Oslo", "swordfish")));
        return travel;
    }

    private sealed record Arrived;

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
