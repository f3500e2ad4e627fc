using AspireRedis.Coordination;

namespace Patterns.Sagas;

[RedisName("book")]
internal sealed record Book(int Chapters, DateTimeOffset Deadline, int Started = 0, int Finished = 0, int Pages = 0);

[RedisName("chapter")]
internal sealed record Chapter(string BookId, int Number, int Pages = 0);

[RedisName("chapter-ended")]
internal sealed record ChapterEnded(bool IsCompleted, int Pages);

/// <summary>Typesets each chapter of a book in a saga of its own, and adds up their pages.</summary>
internal static class FanOut
{
    public static void AddTo(RedisCoordinationBuilder redis)
    {
        #region fan-in
        redis.AddSaga<Book>(saga => saga
            .Step<StartChapters>("start", step => step.UndoAllRuns = true)
            .WaitUntil<ChapterEnded>("collect", book => book.Deadline, Collect));

        redis.AddSaga<Chapter>(saga => saga
            .Step<Typeset>("typeset")
            .OnEnd((tx, ended) => tx.Signal<Book>(
                ended.State.BookId,
                new ChapterEnded(ended.Status == SagaStatus.Completed, ended.State.Pages))));

        static Next<Book> Collect(Book book, ChapterEnded chapter)
        {
            if (!chapter.IsCompleted)
            {
                return Next.Fail("A chapter has failed.");
            }

            var collected = book with { Finished = book.Finished + 1, Pages = book.Pages + chapter.Pages };
            return collected.Finished < book.Chapters ? Next.GoTo("collect", collected) : Next.Continue(collected);
        }
        #endregion
    }
}

internal sealed class StartChapters : ITransactionalStep<Book>, IUndo<Book>
{
    // Redis runs no other command during a commit, so each commit starts only some children.
    private const int BatchSize = 500;

    public Task<Next<Book>> RunAsync(Book book, IRedisTransaction tx, StepContext context)
    {
        var end = Math.Min(book.Started + BatchSize, book.Chapters);
        for (var number = book.Started; number < end; number++)
        {
            tx.Start($"{context.SagaId}-{number}", new Chapter(context.SagaId, number));
        }

        var started = book with { Started = end };
        return Task.FromResult(end < book.Chapters ? Next.GoTo("start", started) : Next.Continue(started));
    }

    // This runs once for each batch, and cancels the last batch that remains.
    public Task UndoAsync(Book book, StepContext context, CancellationToken cancellationToken)
    {
        var first = (book.Started - 1) / BatchSize * BatchSize;
        context.OnCommit(tx =>
        {
            for (var number = first; number < book.Started; number++)
            {
                tx.Cancel<Chapter>($"{context.SagaId}-{number}", context.UndoReason!);
            }

            tx.Set(context.SagaId, book with { Started = first });
        });
        return Task.CompletedTask;
    }
}

internal sealed class Typeset : IStep<Chapter>
{
    public Task<Next<Chapter>> RunAsync(Chapter chapter, StepContext context, CancellationToken cancellationToken)
    {
        // This stands for work that takes a moment.
        var typeset = chapter with { Pages = 10 };
        return Task.FromResult(Next.Continue(typeset).After(TimeSpan.FromMilliseconds(100)));
    }
}
