using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Benchmarks.Orders;

/// <summary>The folder to which a shop writes its emails.</summary>
internal sealed class MailFolder : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public MailFolder() => Outbox = Directory.CreateDirectory(Path.Combine(_directory.Path, "outbox")).FullName;

    public string Outbox { get; }

    /// <summary>Waits until the folder has one email for each order, and then empties it.</summary>
    /// <exception cref="TimeoutException">The folder has too few or too many emails.</exception>
    public async Task TakeAsync(int orders, TimeSpan bound)
    {
        await Poll.UntilAsync(
            _ => Task.FromResult(Directory.EnumerateFiles(Outbox, "*.eml").Count() is var count && count == orders ? null : $"{count} emails"),
            bound, $"{orders} emails are written", default);
        // Deleting the files would take time from the measurement.
        Directory.Move(Outbox, Path.Combine(_directory.Path, Path.GetRandomFileName()));
        Directory.CreateDirectory(Outbox);
    }

    public void Dispose() => _directory.Dispose();
}
