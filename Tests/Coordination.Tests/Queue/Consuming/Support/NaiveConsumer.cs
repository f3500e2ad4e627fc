using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Specifies a typical mistake in simple consumers.</summary>
public enum Flaw
{
    None,

    /// <summary>Retries with XACK followed by XADD. A crash between the two commands loses the entry.</summary>
    RequeuesInTwoSteps,

    /// <summary>Handles one entry at a time, so a slow handler delays all later entries.</summary>
    HandlesOneAtATime,

    /// <summary>Stops after the first error.</summary>
    EndsAtErrors,

    /// <summary>Creates the group only at startup. If the server loses the group, every subsequent read fails with NOGROUP.</summary>
    CreatesGroupOnce,
}

/// <summary>
/// A simple consumer based on XREADGROUP and XACK, with one deliberate mistake. It shows that each conformance case detects the mistake
/// that it was written for.
/// </summary>
internal sealed class NaiveConsumer(Flaw flaw)
{
    public async Task RunAsync(Subscription subscription, Func<int, Task> handle, CancellationToken stopping)
    {
        var (stream, group, consumer) = (subscription.Stream, Subscription.Group, subscription.Consumer);
        await using var connection = await ConnectionMultiplexer.ConnectAsync(subscription.ConnectionString, options =>
        {
            options.AbortOnConnectFail = false;
            options.ReconnectRetryPolicy = new LinearRetry(200);
        });
        var database = connection.GetDatabase();
        var slots = new SemaphoreSlim(flaw == Flaw.HandlesOneAtATime ? 1 : 8);
        var handling = new List<Task>();
        var hasGroup = false;
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                if (!hasGroup)
                {
                    await CreateGroupAsync();
                    hasGroup = true;
                }
                var claimed = await database.StreamAutoClaimAsync(stream, group, consumer,
                    (long)subscription.MinIdle.TotalMilliseconds, "0-0");
                var entries = await database.StreamReadGroupAsync(stream, group, consumer, ">", 10);
                foreach (var entry in claimed.ClaimedEntries.Concat(entries))
                {
                    await slots.WaitAsync(stopping);
                    handling.Add(HandleAsync(entry));
                }
                await Task.Delay(20, stopping);
            }
            catch (Exception) when (flaw != Flaw.EndsAtErrors && !stopping.IsCancellationRequested)
            {
                hasGroup = flaw == Flaw.CreatesGroupOnce;
                await Task.Delay(100, CancellationToken.None);
            }
            catch (Exception)
            {
                break;
            }
        }
        await Task.WhenAll(handling);

        async Task CreateGroupAsync()
        {
            try
            {
                await database.StreamCreateConsumerGroupAsync(stream, group, "0");
            }
            catch (RedisServerException e) when (e.HasCode("BUSYGROUP"))
            {
                // The group already exists.
            }
        }

        async Task HandleAsync(StreamEntry entry)
        {
            try
            {
                await Task.Yield();
                await handle((int)entry["number"]);
                await database.StreamAcknowledgeAsync(stream, group, entry.Id);
            }
            catch (InvalidOperationException) when (flaw == Flaw.RequeuesInTwoSteps)
            {
                await RequeueAsync(entry).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (Exception)
            {
                // Without an acknowledgement, the entry is delivered again.
            }
            finally
            {
                slots.Release();
            }
        }

        async Task RequeueAsync(StreamEntry entry)
        {
            await database.StreamAcknowledgeAsync(stream, group, entry.Id);
            await database.StreamAddAsync(stream, entry.Values);
        }
    }
}
