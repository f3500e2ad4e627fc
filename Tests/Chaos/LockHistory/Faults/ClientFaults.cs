using AspireRedis.Puppet.Contending;

namespace AspireRedis.Chaos.LockHistory.Faults;

/// <summary>Suspends or kills client processes, one after another, while they hold a lease or wait for one.</summary>
internal sealed class ClientFaults(IReadOnlyList<ClientSlot> slots, LiveHistory history, HistoryLog log, TimeSpan ttl, int seed)
{
    private const int Tries = 60;

    private readonly Random _random = new(seed);

    /// <summary>Gets a value indicating whether the processes record their leases. If not, a fault hits them at any moment.</summary>
    public bool AimsAtLeases { get; init; } = true;

    public int Kills { get; private set; }

    public int Freezes { get; private set; }

    public async Task RunAsync(CancellationToken stopping)
    {
        var plan = new Queue<bool>();
        while (!stopping.IsCancellationRequested)
        {
            if (plan.Count == 0)
            {
                // One in every three faults is a kill, in random order, so that even a short run contains a kill.
                bool[] kills = [true, false, false];
                _random.Shuffle(kills);
                plan = new Queue<bool>(kills);
            }
            // Generates all random numbers first, so that the same seed always gives the same plan.
            var pause = TimeSpan.FromMilliseconds(_random.Next(200, 1200));
            var slot = slots[_random.Next(slots.Count)];
            var holding = _random.Next(3) > 0;
            var kill = plan.Dequeue();
            // Two out of three suspensions are longer than the TTL, so that another client acquires the lease in the meantime.
            var frozenFor = ttl * (_random.Next(3) > 0 ? 1.1 + _random.NextDouble() : _random.NextDouble());
            var deadFor = TimeSpan.FromMilliseconds(_random.Next(500));
            await Task.Delay(pause, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            // On a busy machine, each new process could otherwise be killed before its first commit, and would seem to starve.
            while (!AimsAtLeases && history.LastTurn(slot.Name) == 0 && !stopping.IsCancellationRequested)
            {
                await Task.Delay(50, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            if (stopping.IsCancellationRequested)
            {
                return;
            }
            await CatchAsync(slot, holding);
            if (kill)
            {
                slot.Process.Kill();
                log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.Killed) { Process = slot.Name });
                Kills++;
                await Task.Delay(deadFor, CancellationToken.None);
                await slot.StartAsync(history, CancellationToken.None);
            }
            else
            {
                Freezes++;
                await Task.Delay(frozenFor, CancellationToken.None);
                slot.Process.Thaw();
                log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.Thawed) { Process = slot.Name });
            }
        }
    }

    /// <summary>
    /// Suspends a process while it holds a lease or waits for one, as requested. After too many failed attempts, accepts any state.
    /// </summary>
    private async Task CatchAsync(ClientSlot slot, bool holding)
    {
        for (var left = AimsAtLeases ? Tries : 0; ; left--)
        {
            var at = HistoryLog.Now;
            await slot.FreezeAsync(CancellationToken.None);
            if (left == 0 || (holding ? history.Holds(slot.Name) : history.Waits(slot.Name) && !history.Holds(slot.Name)))
            {
                log.Write(new HistoryEvent(at, HistoryEventKind.Frozen)
                {
                    Process = slot.Name,
                    Detail = !AimsAtLeases ? null : holding ? "while it holds a lease" : "while it waits for a lease",
                });
                return;
            }
            slot.Process.Thaw();
            // Uses Random.Shared, because the number of retries varies and must not affect the plan.
            await Task.Delay(Random.Shared.Next(1, 15));
        }
    }
}
