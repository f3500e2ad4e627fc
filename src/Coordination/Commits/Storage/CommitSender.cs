using System.Collections.Concurrent;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Sends the finished commits of a partition in one call of <c>commit.lua</c>. While one call is under way, new commits
/// are collected for the next. Safe for concurrent use.
/// </summary>
internal sealed class CommitSender
{
    private static readonly RedisScript s_commitScript = RedisScript.Load<CommitSender>("commit", repeatable: true);

    private readonly RedisDeployment _deployment;
    private readonly DurableWriter _writer;
    private readonly DefaultDurability _defaults;
    private readonly Batcher<(string Partition, Durability? Durability), CommitCall> _batcher;

    // A receipt is a key in which Redis records a call's outcome, in case the reply is lost. Later calls reuse these idle keys, so their
    // number depends on the concurrency, not on the rate of commits.
    private readonly ConcurrentStack<Receipt> _durableReceipts = new();

    // Commits at level Memory use another connection. They could overwrite a durable receipt before ReceiptAudit has compared it.
    private readonly ConcurrentStack<Receipt> _memoryReceipts = new();

    public CommitSender(RedisDeployment deployment, DurableWriter writer, DefaultDurability defaults)
    {
        _deployment = deployment;
        _writer = writer;
        _defaults = defaults;
        _batcher = new(static call => call.Bytes, SendAsync)
        {
            MaxDelay = TimeSpan.FromMilliseconds(10),
        };
    }

    /// <summary>Sends a commit. Returns the numbers of the checks that have failed; an empty text if it was applied.</summary>
    /// <inheritdoc cref="DurableWriter.EvaluateAsync" path="/exception"/>
    public ValueTask<string> SendAsync(CommitCall call)
    {
        var commit = call.Commit;
        if (commit.HasChanges && _deployment.Admission.CommitRefusal is { } createRefusal)
        {
            throw createRefusal();
        }

        return _deployment.PrimaryOf(commit.Partition).TraceAsync(s_commitScript.Name, _ =>
        {
            _batcher.Add((commit.Partition, commit.Durability), call);
            return new ValueTask<string>(call.Result.Task);
        });
    }

    private static void Complete(List<CommitCall> calls, string reply, NotDurableException? notDurable)
    {
        var lines = reply.Split('\n');
        for (var i = 0; i < calls.Count; i++)
        {
            var line = lines[i];
            var result = calls[i].Result;
            var commit = calls[i].Commit;
            if (line.Length == 0 && notDurable is not null)
            {
                result.SetException(commit.HasChanges && commit.IsMainChange ? notDurable.ForMainChange() : notDurable);
            }
            else if (notDurable is { FollowsLostReply: true } && commit.HasChanges)
            {
                // A failover can replace this refusal with an earlier attempt that was applied. Another run of the
                // function would then apply its changes twice.
                result.SetException(new RedisOutcomeUnknownException(notDurable));
            }
            else if (line.StartsWith('-'))
            {
                result.SetException(RedisFailure.OfReply(line[1..]));
            }
            else
            {
                result.SetResult(line);
            }
        }
    }

    private static RedisScript ScriptFor(List<CommitCall> calls, bool needsReceipt)
    {
        if (!needsReceipt)
        {
            return s_commitScript.WithoutWrites;
        }

        return calls.TrueForAll(static call => call.Commit.EvenIfFull) ? s_commitScript.EvenIfFull : s_commitScript;
    }

    private async Task SendAsync(List<CommitCall> calls)
    {
        try
        {
            var reply = await EvaluateAsync(calls).ConfigureAwait(false);
            Complete(calls, reply, notDurable: null);
        }
        catch (NotDurableException e)
        {
            Complete(calls, (string)e.Result!, e);
        }
        catch (RedisServerException) when (calls.Count > 1)
        {
            // Redis has refused the call before any write. It may accept some of the commits, for example if it is full.
            foreach (var call in calls)
            {
                _ = SendAsync([call]);
            }
        }
        catch (Exception e)
        {
            foreach (var call in calls)
            {
                call.Result.TrySetException(e);
            }
        }
    }

    private async Task<string> EvaluateAsync(List<CommitCall> calls)
    {
        var first = calls[0].Commit;
        var durability = first.Durability
            ?? await _defaults.ForAsync(first.Partition, CancellationToken.None).ConfigureAwait(false);
        var isDurable = durability != Durability.Memory;
        var hasChanges = calls.Exists(static call => call.Commit.HasChanges);
        var needsReceipt = isDurable || hasChanges;
        var script = ScriptFor(calls, needsReceipt);

        var receipts = isDurable ? _durableReceipts : _memoryReceipts;
        var receipt = receipts.TryPop(out var free) ? free : new Receipt();
        try
        {
            // A receipt must outlive the retries of its call, even if the instance is paused between two of them.
            var lifetime = _writer.RetryTimeout + ReceiptAudit.ReceiptLifetime;
            var sequence = needsReceipt ? ++receipt.Sequence : 0;
            var receiptKey = $"{_deployment.UserKeys.ReceiptPrefix}{first.Partition}:{receipt.Id}";
            var encoded = new CommitEncoder(receiptKey, calls, _deployment.ChannelPrefix);
            RedisValue[] arguments = [sequence, (long)lifetime.TotalMilliseconds, .. encoded.Arguments];
            var reply = await _writer
                .EvaluateAsync(script, encoded.Keys, arguments, durability, CancellationToken.None)
                .ConfigureAwait(false);
            if (isDurable && hasChanges)
            {
                _writer.Audit?.Remember(receiptKey, sequence);
            }

            return (string)reply!;
        }
        finally
        {
            receipts.Push(receipt);
        }
    }

    /// <summary>Identifies a series of calls, of which only one is under way at a time; see <c>commit.lua</c>.</summary>
    private sealed class Receipt
    {
        public string Id { get; } = Guid.NewGuid().ToString("N");

        public long Sequence { get; set; }
    }
}
