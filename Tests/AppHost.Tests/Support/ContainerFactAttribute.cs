using System.ComponentModel;
using System.Diagnostics;
using AspireRedis.Harness;
using AspireRedis.Hosting.Containers;

namespace AspireRedis.AppHost.Tests.Support;

/// <summary>
/// Marks a test that needs a container engine and the Redis image. Without them, the test is skipped, except in <c>.ci/run</c>.
/// </summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class ContainerFactAttribute : FactAttribute
{
    private const string Image = $"{RedisImageTags.Registry}/{RedisImageTags.Image}:{RedisImageTags.Tag}";

    public ContainerFactAttribute()
    {
        // Does not pull the image, because tests must not download anything.
        if (!Programs.AreRequired && !Succeeds("docker", "image", "inspect", Image) && !Succeeds("podman", "image", "inspect", Image))
        {
            Skip = $"This test needs a container engine with the image {Image}. Run it with 'eng/container-engine'.";
        }
    }

    private static bool Succeeds(string command, params string[] arguments)
    {
        try
        {
            using var process = Process.Start(new ProcessStartInfo(command, arguments) { RedirectStandardOutput = true,
                RedirectStandardError = true })!;
            process.OutputDataReceived += static (_, _) => { };
            process.ErrorDataReceived += static (_, _) => { };
            process.BeginOutputReadLine();
            process.BeginErrorReadLine();
            return process.WaitForExit(TimeSpan.FromSeconds(30)) && process.ExitCode == 0;
        }
        catch (Win32Exception)
        {
            return false;
        }
    }
}
