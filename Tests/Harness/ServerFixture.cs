using AspireRedis.LocalServers;
using Xunit;
using Xunit.v3;

namespace AspireRedis.Harness;

/// <summary>A fixture that starts servers. If this machine cannot run them, the tests that share the fixture are skipped.</summary>
/// <remarks>xunit fails these tests if a fixture throws during its start, so the exception is thrown again as each test starts.</remarks>
public abstract class ServerFixture : IAsyncLifetime, INotifyTestLifecycle
{
    private MissingRequirementException? _missing;

    /// <exception cref="MissingRequirementException">This machine cannot run the servers.</exception>
    public abstract Task StartAsync();

    /// <summary>Stops the servers. It is also called if <see cref="StartAsync"/> has failed.</summary>
    public abstract ValueTask DisposeAsync();

    public async ValueTask InitializeAsync()
    {
        try
        {
            await StartAsync();
        }
        catch (MissingRequirementException e)
        {
            _missing = e;
        }
    }

    public void OnTestStarting(IXunitTest test)
    {
        if (_missing is not null)
        {
            throw new MissingRequirementException(_missing.Reason);
        }
    }

    public void OnTestFinished(IXunitTest test)
    {
    }
}
