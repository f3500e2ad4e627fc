using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Contains the helpers that the <c>BlamelessFailureTests</c> of several tiers share.</summary>
public abstract class BlamelessFailureTestBase
{
    private protected static readonly TimeSpan s_soon = TimeSpan.FromMilliseconds(10);

    private protected static async Task WaitForEverAsync(Delivered<Numbered> message, CancellationToken cancellationToken)
        => await Task.Delay(Timeout.Infinite, cancellationToken);

    private protected static async Task<DeadLetter> DeadLetterAsync(TestClient client, string stream)
    {
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync($"{stream}:dead"), "there is a dead letter");
        return Assert.Single((await client.DeadLetters.ListAsync(stream)).Items);
    }
}
