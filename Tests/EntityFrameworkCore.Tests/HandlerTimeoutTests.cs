using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests handlers that commit in SQL and exceed their timeout. The first of two ordered events causes the trouble.</summary>
public sealed class HandlerTimeoutTests(PostgresFixture postgres, RedisFixture redis)
    : SqlTestBase(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>, IClassFixture<RedisFixture>
{
    private const int Refund = -1;

    private static readonly TimeSpan s_handlerTimeout = TimeSpan.FromSeconds(4);

    private readonly TaskCompletionSource _release = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _secondIsHandled = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly string _group = $"g{Guid.NewGuid():N}";
    private Func<EventContext, Ledger, CancellationToken, Task> _handleFirst = null!;
    private Task _afterRefund = Task.CompletedTask;
    private App _app = null!;

    [Fact]
    public async Task Abandoned_handler_cannot_commit_after_its_refund_and_a_later_event()
    {
        var commit = Task.CompletedTask;
        _handleFirst = (context, ledger, _) => commit = context.CommitAsync(ledger, () => AddLateAsync(ledger), CancellationToken.None);

        await HandleBothAsync<RefundingHandler>();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => commit);
        Assert.Equal([Refund, 2], await _app.NotesAsync());

        async Task AddLateAsync(Ledger ledger)
        {
            await _release.Task;
            await App.AddNoteAsync(ledger, 1);
        }
    }

    [Fact]
    public async Task Handler_that_hangs_after_its_commit_leaves_no_dead_letter()
    {
        _handleFirst = async (context, ledger, token) =>
        {
            await context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, 1), token);
            await _release.Task;
        };

        await HandleBothAsync<Handler>();

        Assert.Equal([1, 2], await _app.NotesAsync());
        Assert.Empty(await DeadLetterReasonsAsync());
    }

    [Fact]
    public async Task Give_up_handler_that_hangs_after_its_commit_does_not_count_as_failed()
    {
        _handleFirst = (_, _, _) => throw new PermanentFailureException("declined");
        _afterRefund = _release.Task;

        await HandleBothAsync<RefundingHandler>();

        Assert.Equal([Refund, 2], await _app.NotesAsync());
        Assert.Equal(["declined"], await DeadLetterReasonsAsync());
    }

    [Fact]
    public async Task Silent_database_does_not_use_up_the_attempts_of_the_give_up_handler()
    {
        _handleFirst = (_, _, _) =>
        {
            var outage = Task.Delay(2 * s_handlerTimeout, CancellationToken.None);
            _app.Faults.BeforeConnect = () => outage;
            throw new PermanentFailureException("declined");
        };

        await HandleBothAsync<RefundingHandler>();

        Assert.Equal([Refund, 2], await _app.NotesAsync());
    }

    [Fact]
    public async Task Cancellation_callback_that_throws_does_not_crash_the_instance()
    {
        _handleFirst = (_, _, token) =>
        {
            token.Register(() => throw new InvalidOperationException("a bug"));
            return Task.Delay(Timeout.Infinite, token);
        };

        await HandleBothAsync<RefundingHandler>();

        Assert.Equal([Refund, 2], await _app.NotesAsync());
    }

    private async Task HandleBothAsync<THandler>()
        where THandler : Handler
    {
        _app = await StartAsync(new App
        {
            RedisConnection = redis.ConnectionString,

            // The tests share a server. As one service, each would seem to rename the group of the previous one.
            Configure = builder => builder.Configure(options => options.ApplicationName = _group)
                .AddHandler<Numbered, THandler>(_group, Configure).Services.AddSingleton(this),
        });

        // EF Core's first query is slow. Run it now, so that it does not use up the HandlerTimeout.
        await _app.NotesAsync();
        await _app.Get<IEventPublisher>().PublishAsync(new Numbered("a", 1));
        await _app.Get<IEventPublisher>().PublishAsync(new Numbered("a", 2));
        await _secondIsHandled.Task.WaitAsync(TimeSpan.FromMinutes(1));
        _release.SetResult();

        static void Configure(ConsumerGroupOptions group)
        {
            group.MaxDeliveries = 1;
            group.HandlerTimeout = s_handlerTimeout;
            group.StartAt = StartPosition.End;
        }
    }

    private async Task<IEnumerable<string>> DeadLetterReasonsAsync()
    {
        var page = await _app.Get<IDeadLetters>().ListAsync(App.Stream);
        return page.Items.Where(letter => letter.Group == _group).Select(letter => letter.Reason);
    }

    private class Handler(Ledger ledger, HandlerTimeoutTests test) : IEventHandler<Numbered>
    {
        public async Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken)
        {
            if (message.Number == 1)
            {
                await test._handleFirst(context, ledger, cancellationToken);
                return;
            }

            await App.NoteAsync(message, context, ledger);
            test._secondIsHandled.TrySetResult();
        }

        protected async Task RefundAsync(EventContext context)
        {
            await context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, Refund));
            await test._afterRefund;
        }
    }

    private sealed class RefundingHandler(Ledger ledger, HandlerTimeoutTests test) : Handler(ledger, test), IGiveUpHandler<Numbered>
    {
        public Task HandleGiveUpAsync(Numbered message, EventContext context, string reason, CancellationToken cancellationToken)
            => RefundAsync(context);
    }
}
