using System.Runtime.CompilerServices;
using AspireRedis.LocalServers;

namespace AspireRedis.AppHost.Tests.Support;

/// <summary>Marks a test that needs a container engine. Without one, the test is skipped, except in <c>.ci/run</c>.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class ContainerFactAttribute : FactAttribute
{
    public ContainerFactAttribute([CallerFilePath] string? file = null, [CallerLineNumber] int line = -1)
        : base(file, line)
    {
        if (!Requires.IsStrict && !Requires.HasContainerEngine)
        {
            Skip = "This test needs a container engine. Start Docker or Podman, or run the test with 'eng/container-engine'.";
        }
    }
}
