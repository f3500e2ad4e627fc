using System.Collections.Concurrent;
using System.Net;
using System.Runtime.InteropServices;
using AspireRedis.Coordination;
using AspireRedis.Puppet.Contending.Locks;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Puppet.Contending;

/// <summary>Runs several clients that compete for locks. After SIGTERM, each client completes its current attempt.</summary>
internal static class ContendCommand
{
    /// <summary>Arguments: <see cref="ClientOptions"/> as JSON.</summary>
    public static async Task RunAsync(string[] arguments)
    {
        var options = ClientOptions.Parse(arguments[0]);
        using var stopping = new CancellationTokenSource();
        using var onSigTerm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal =>
        {
            signal.Cancel = true;
            stopping.Cancel();
        });
        await using var deployment = await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(options.ConnectionString));
        var connection = deployment.Connection;
        var ttl = TimeSpan.FromMilliseconds(options.TtlMilliseconds);
        var lease = new LeaseOptions
        {
            Ttl = ttl,
            HandoffTimeout = TimeSpan.FromMilliseconds(options.ClaimMilliseconds),
            Durability = options.Lock == LockKind.MemoryLease ? Durability.Memory : null,
        };
        await using var durable = new DurableWriter(deployment, Options.Create(new DurableWriterOptions()));
        await using var primary = new RedisLeaseProvider(deployment);
        await using var redlock = options.Lock == LockKind.Redlock ? Redlock() : null;
        ILock leases = options.Lock switch
        {
            LockKind.Lease or LockKind.MemoryLease or LockKind.LeaseWithoutFencing or LockKind.LeaseIgnoredByScripts
                => new LeaseLock(primary, lease),
            LockKind.Redlock => new LeaseLock(redlock!, lease),
            _ => new PollingLock(deployment, options.Lock, ttl),
        };
        var store = new Store(deployment, fenced: options.Lock != LockKind.LeaseWithoutFencing);

        var commands = new RedisCommands(deployment, durable, new DefaultDurability(deployment), primary);
        WriteUnderLease? write = options.Lock switch
        {
            LockKind.Lease or LockKind.MemoryLease => (resource, id, wait, cancellationToken)
                => Store.WriteUnderLeaseAsync(commands, resource, id, lease with { WaitTimeout = wait }, cancellationToken),
            LockKind.LeaseIgnoredByScripts => (resource, id, _, cancellationToken)
                => store.WriteWithoutLeaseAsync(resource, id, cancellationToken),
            _ => null,
        };

        var cutOff = new ConcurrentDictionary<(EndPoint?, ConnectionType), long>();
        using var log = new HistoryLog(options.HistoryFile, options.Process);
        using var queue = new QueueListener();
        connection.ConnectionFailed += (_, e) => cutOff.TryAdd((e.EndPoint, e.ConnectionType), HistoryLog.Now);
        connection.ConnectionRestored += (_, e) =>
        {
            if (cutOff.TryRemove((e.EndPoint, e.ConnectionType), out var since))
            {
                log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.CutOff) { From = since });
            }
        };
        log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.Started));
        var stalls = StallDetector.RunAsync(log, stopping.Token);
        await Task.WhenAll(Enumerable.Range(1, options.Contenders).Select(
            n => Task.Run(() => new Contender(options, n, leases, write, store, queue, log).RunAsync(stopping.Token))));
        await stopping.CancelAsync();
        await stalls;

        RedlockProvider Redlock()
        {
            // These nodes sync each write to disk, so they keep all leases across a restart and can vote immediately.
            var nodes = new RedlockOptions { MaxTtl = ttl, MinUptime = TimeSpan.Zero };
            foreach (var node in options.LockNodes)
            {
                nodes.Nodes.Add(node);
            }
            return new RedlockProvider(nodes, TimeProvider.System, NullLogger<RedlockProvider>.Instance);
        }
    }
}
