using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using AspireRedis.Coordination.Tests.Support.Queue;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.Coordination.Tests.Support.Sagas;

/// <summary>Runs generated sagas while releases overlap, some or all instances crash, and commits or replies get lost.</summary>
/// <remarks>Customers cancel, and an operator pauses the group, during any call. With an odd seed, the pivot has no undo.</remarks>
internal sealed class SagaScenario(
    int seed,
    Func<Action<RedisCoordinationBuilder>, Task<IHost>> startHostAsync,
    bool hasPlantedFault = false)
{
    private const int Releases = 4;
    private const int SagasInRelease = 30;

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan s_signalTimeout = TimeSpan.FromMilliseconds(100);

    // This is longer than the time between two heartbeats.
    private static readonly TimeSpan s_maxPause = TimeSpan.FromMilliseconds(300);

    private readonly Random _random = new(seed);
    private readonly ConcurrentDictionary<string, SagaModel> _models = [];
    private readonly List<Action> _crashes = [];
    private readonly List<Task> _consumers = [];
    private readonly bool _hasPivotUndo = seed % 2 == 0;
    private IHost? _firstHost;

    private IConsumerGroups Groups => _firstHost!.Services.GetRequiredService<IConsumerGroups>();

    public async Task<List<string>> RunAsync(Action failOver)
    {
        using var stopping = new CancellationTokenSource(s_bound);
        List<Task<string?>> results = [];
        Task? resuming = null;
        for (var release = 0; release < Releases; release++)
        {
            string[] steps = [.. SagaModel.CommonSteps, .. Enumerable.Range(0, release + 1).Select(number => $"added{number}")];
            _random.Shuffle(steps);

            // Each new round begins at the first step.
            steps = [SagaModel.Rent, .. steps.Except([SagaModel.Rent])];
            var root = await DeployAsync(steps, retired: $"added{release - 2}", stopping.Token);
            resuming ??= KeepResumingAsync(stopping.Token);
            var order = steps.Intersect(SagaModel.CommonSteps).ToArray();
            var models = Enumerable.Range(0, SagasInRelease)
                .Select(number => new SagaModel(IdOf(release, number), order, _hasPivotUndo, _random))
                .ToList();
            results.AddRange(models.Select(model => JudgeAsync(root, model, stopping.Token)));

            await Eventually.TrueAsync(() => models.Sum(model => model.Calls.Count) >= 20, "the sagas are under way", s_bound);
            _crashes.ElementAtOrDefault(release - 1)?.Invoke();
            if (release == 1)
            {
                // No worker runs for so long that each wait passes its deadline.
                _crashes[release]();
                await Task.Delay(s_signalTimeout * 5, stopping.Token);
            }

            if (release == 2)
            {
                failOver();
            }
        }

        var violations = await Task.WhenAll(results);
        await stopping.CancelAsync();
        await Task.WhenAll([.. _consumers, resuming!]);
        return [.. violations.OfType<string>()];
    }

    private static Task RepeatAsync(Func<Task> call) => Eventually.HoldsAsync(call, "a call gets its reply", s_bound);

    private static void Cancel(IRedisTransaction tx, SagaModel model)
    {
        model.IsCancelled = true;
        tx.Cancel<Trip>(model.Id, "No longer needed.");
    }

    private async Task KeepResumingAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            await Task.Delay(s_maxPause, CancellationToken.None);
            await RepeatAsync(() => Groups.ResumeAsync("saga:trip", "saga-trip", CancellationToken.None));
        }
    }

    /// <summary>Cancels the saga or pauses its group while a step or an undo runs, if the model has chosen that call.</summary>
    private Task InterfereAsync(SagaModel model) => Background.Run(async () =>
    {
        var call = model.CountCall();
        if (call == model.CancelledAt)
        {
            await RepeatAsync(() => _firstHost!.Store().WriteAsync(tx => Cancel(tx, model)));
        }

        if (call == model.PausedAt)
        {
            await RepeatAsync(() => Groups.PauseAsync("saga:trip", "saga-trip"));
        }
    });

    private async Task<string?> JudgeAsync(DeploymentRoot root, SagaModel model, CancellationToken token)
    {
        string? violation;
        try
        {
            violation = await DriveAsync(root, model, token);
        }
        catch (OperationCanceledException)
        {
            violation = "No end";
        }
        if (violation is null)
        {
            return null;
        }
        var trip = (await new SagaClient(root.Store).GetAsync<Trip>(model.Id, CancellationToken.None))!;
        var timeline = string.Join(' ', trip.Timeline.Select(entry => $"[{entry.Step}] {entry.Text}"));
        return $"{violation}, seed {seed}, {model.Id}, {trip.Status} at {trip.Step}: {timeline}";
    }

    /// <summary>Acts as the customer and the operator of one saga, and returns the model's objection.</summary>
    private async Task<string?> DriveAsync(DeploymentRoot root, SagaModel model, CancellationToken token)
    {
        _models[model.Id] = model;
        var sagas = new SagaClient(root.Store);
        var eventfulVisit = _random.Next(1, 6);
        await WriteIfAsync(model.SignalTime == SignalTime.BeforeStart, Signal);
        await WriteIfAsync(true, tx => tx.Start(model.Id, new Trip()));
        await WriteIfAsync(model.CancelledAt == 0, tx => Cancel(tx, model));

        var skipped = 0;
        var owesLateSignal = model.SignalTime == SignalTime.AfterDeadline;
        await foreach (var trip in sagas.WatchAsync<Trip>(model.Id, token))
        {
            if (trip.Record.Visit - SagaRecord.FirstVisitOf(trip.Record.Seed!) >= eventfulVisit)
            {
                eventfulVisit = int.MaxValue;
                await WriteIfAsync(model.SignalTime <= SignalTime.Later, Signal);
                await WriteIfAsync(model.CancelledAt == SagaModel.AnyTime, tx => Cancel(tx, model));

                // After the pivot, a retry would begin the wait again, and take the late signals.
                if (trip.Step != "wait" || model.SignalTime != SignalTime.AfterDeadline)
                {
                    await RepeatAsync(() => sagas.RetryAsync(trip, token));
                }
            }
            if (owesLateSignal && trip.AwaitedSignal is not null && await TryPassDeadlineAsync())
            {
                owesLateSignal = false;
                await WriteIfAsync(true, Signal);
            }

            // A saga at a step that an old instance lacks is stuck too, but continues by itself.
            var hasFailed = trip.Error is "IOException: No reply." or "Sold out." or "The wait for 'wait' has timed out.";
            if (trip.Status != SagaStatus.Stuck || !hasFailed)
            {
                continue;
            }

            if (trip.UndoReason is not null)
            {
                if (trip.Record.Visit > skipped)
                {
                    skipped = trip.Record.Visit;
                    model.SkippedUndos.Add(trip.Record.IdempotencyKey);
                }
                await RepeatAsync(() => sagas.SkipAsync(trip, token));
            }
            else if (trip.Step != SagaModel.Pivot && CountVisits(trip.State, SagaModel.Pivot) > 0)
            {
                model.IsAborted = true;
                await RepeatAsync(() => sagas.AbortAsync(trip, token));
            }
        }

        // A failover can take back the end that the watcher has seen. A transaction reads only durable data.
        string? violation = null;
        await RepeatAsync(async () => violation = await root.Store.TransactAsync(tx => CheckAsync((Transaction)tx), null, token));
        return violation;

        async Task<string?> CheckAsync(Transaction tx)
        {
            var record = await SagaWriter.Of<Trip>(root.Store).Store.ReadAsync(tx, model.Id);
            Assert.True(record.HasEnded);
            var durable = new SagaInfo<Trip>(new SagaInfo("trip", model.Id, record), (await tx.GetAsync<Trip>(model.Id))!);
            return model.Check(durable, await tx.GetAsync<UndoJournal>(model.Id));
        }

        async Task<bool> TryPassDeadlineAsync()
        {
            SagaInfo? durable = null;
            await RepeatAsync(async () => durable = await root.Store.TransactAsync(tx => tx.GetSagaAsync<Trip>(model.Id), null, token));
            if (durable?.Record.Deadline is not { } deadline)
            {
                return false;
            }

            await RepeatAsync(async () => Assert.True(await root.Store.Storage.ReadTimeAsync(model.Id, token) > deadline));
            return true;
        }

        void Signal(IRedisTransaction tx)
        {
            foreach (var number in Enumerable.Range(0, model.Signals))
            {
                tx.Signal<Trip>(model.Id, new Vote(number, model.Signals), signalId: $"{number}");
            }
        }

        Task WriteIfAsync(bool condition, Action<IRedisTransaction> write)
            => condition ? RepeatAsync(() => root.Store.WriteAsync(write, null, token)) : Task.CompletedTask;
    }

    private async Task<DeploymentRoot> DeployAsync(string[] steps, string retired, CancellationToken stopping)
    {
        HandlerRegistration? handler = null;
        var host = await startHostAsync(redis =>
        {
            redis.AddSaga<Trip>(trip => Declare(trip, steps, retired)).Partition("tenants", 2).Record<Trip>().Record<UndoJournal>();
            redis.Services.AddSingleton(this).AddSingleton(new Release(steps));

            // The scenario runs the consumer itself, on a faulty queue.
            redis.Services.PostConfigure<RedisCoordinationOptions>(redis.ConnectionName, options =>
            {
                handler = options.Handlers.Single();
                options.Handlers.Clear();
            });
        });

        _firstHost ??= host;
        var root = host.Services.Deployment();
        var type = root.Types.Events.Of(handler!.Event);
        var route = handler.CreateRoute(type, host.Services.GetRequiredService<IServiceScopeFactory>());
        var options = new ConsumerGroupOptions
        {
            Group = handler.Group,
            MinIdle = TimeSpan.FromSeconds(1),
            RetryDelay = TimeSpan.FromMilliseconds(5),
            DrainTimeout = TimeSpan.Zero,
            DeleteHandled = true,
        };
        var group = new GroupContext(type.Stream, new([route], options), options, root.Store, TimeProvider.System, NullLogger.Instance);
        var queue = new FaultyQueue(root.Backend.CreateQueue(group), group, PlantedFault.None, _random.Next());
        var consumer = new Consumer(group, queue);
        await consumer.CreateAsync(stopping);
        var crashing = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        _consumers.Add(consumer.RunAsync(crashing.Token, crashing.Token));
        _crashes.Add(() =>
        {
            queue.IsCutOff = true;
            crashing.Cancel();
        });
        return root;
    }

    private static int CountVisits(Trip trip, string step) => trip.Done.Split(' ').Count(done => done == step);

    private static Next<Trip> Collect(Trip trip, Vote vote)
    {
        var after = trip.After(vote.Number == CountVisits(trip, "wait") ? "wait" : SagaModel.Disorder);
        return vote.Number + 1 < vote.Count ? Next.GoTo("wait", after) : Next.Continue(after);
    }

    // Every fifth saga has no tenant.
    private static string IdOf(int release, int number)
        => number % 5 == 0 ? $"{release}-{number}" : $"tenant{number % 5}/{release}-{number}";

    private void Declare(SagaBuilder<Trip> trip, string[] steps, string retired)
    {
        foreach (var name in steps)
        {
            _ = name switch
            {
                "wait" => trip.WaitFor<Vote>(name, s_signalTimeout, Collect),
                "mail" => trip.Step<StepWithoutUndo>(name, Configure),
                SagaModel.Pivot when !_hasPivotUndo => trip.Step<StepWithoutUndo>(name, Configure),
                _ => trip.Step<StepWithUndo>(name, Configure),
            };

            // The library then assumes that a failed attempt had no effect.
            trip.Definition.Steps[^1] = trip.Definition.Steps[^1] with { IsTransactional = hasPlantedFault };

            void Configure(StepOptions step)
            {
                step.MaxAttempts = 3;
                step.MaxUndoAttempts = 3;
                step.RetryDelay = TimeSpan.FromMilliseconds(5);
                step.IsRetired = name == retired;
                step.IsPivot = name == SagaModel.Pivot;
                step.UndoAllRuns = name != SagaModel.Rent;
                if (step.IsPivot && !_hasPivotUndo)
                {
                    step.MaxRetryDelay = TimeSpan.FromMilliseconds(50);
                }
            }
        }
    }

    /// <summary>The steps that an instance declares.</summary>
    internal sealed record Release(string[] Steps);

    internal class StepWithoutUndo(SagaScenario scenario, Release release) : IStep<Trip>
    {
        public async Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            var model = ModelOf(context);
            model.Calls.Enqueue((context.Step, context.IdempotencyKey));
            if (model.RunOf(context.Step) != Behaviour.Fails)
            {
                model.Ledger.Apply(context);
            }

            await WorkAsync(model.RunOf(context.Step), context, cancellationToken);
            var after = state.After(context.Step);
            return model.RunOf(context.Step) switch
            {
                Behaviour.Fails => Next.Fail("Sold out."),
                Behaviour.Repeats when CountVisits(after, context.Step) == model.Rounds => Next.Continue(after),
                Behaviour.Repeats when context.Step == SagaModel.Rent => Next.ContinueAsNew(after.After(SagaModel.MarkOf(release.Steps))),
                Behaviour.Repeats => Next.GoTo(context.Step, after),
                Behaviour.Delays => Next.Continue(after).After(TimeSpan.FromMilliseconds(20)),
                _ => Next.Continue(after),
            };
        }

        protected async Task WorkAsync(Behaviour behaviour, StepContext context, CancellationToken cancellationToken)
        {
            var model = ModelOf(context);
            await scenario.InterfereAsync(model);
            await Task.Delay(Random.Shared.Next(5), cancellationToken);
            var isReplyLost = behaviour switch
            {
                Behaviour.LosesOneReply => context.Attempt == 1,
                Behaviour.AnswersLate => model.Calls.Count(call => call.Step == context.Step) <= 5,
                _ => behaviour == Behaviour.LosesAllReplies,
            };
            if (isReplyLost)
            {
                throw new IOException("No reply.");
            }
        }

        protected SagaModel ModelOf(StepContext context) => scenario._models[context.SagaId];
    }

    internal sealed class StepWithUndo(SagaScenario scenario, Release release) : StepWithoutUndo(scenario, release), IUndo<Trip>
    {
        public Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            context.OnCommit(async tx =>
            {
                var journal = await tx.GetAsync<UndoJournal>(context.SagaId);
                tx.Set(context.SagaId, new UndoJournal([.. journal?.Keys ?? [], context.IdempotencyKey]));
            });
            ModelOf(context).Ledger.Undo(context);
            return WorkAsync(ModelOf(context).UndoOf(context.Step), context, cancellationToken);
        }
    }
}
