using System.Reflection;
using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;

namespace Aspire.Hosting;

/// <summary>Provides extension methods that report the start of an AppHost in its terminal. They do nothing in a test.</summary>
/// <remarks>
/// Set the property <c>ASPIRE_SUPPRESS_CLI_RUN_HOOK</c> to true in the AppHost's project. Otherwise, <c>dotnet run</c> starts Aspire's
/// CLI, which writes this output to a log file.
/// </remarks>
public static class ConsoleBuilderExtensions
{
    /// <summary>
    /// Prints the error of a wrong setting or a missing program without its stack trace, and exits with code 1. Call it before you add
    /// any resource.
    /// </summary>
    /// <param name="builder">The builder of the application.</param>
    /// <returns>The same builder.</returns>
    public static IDistributedApplicationBuilder PrintStartErrors(this IDistributedApplicationBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (!IsProgram(builder))
        {
            return builder;
        }

        var mainThread = Thread.CurrentThread;
        AppDomain.CurrentDomain.UnhandledException += (_, unhandled) =>
        {
            if (unhandled.ExceptionObject is InvalidOperationException error && Thread.CurrentThread == mainThread)
            {
                Console.Error.WriteLine($"AppHost: error: {error.Message}");
                Environment.Exit(1);
            }
        };
        return builder;
    }

    /// <summary>
    /// Prints the HTTP addresses of the dashboard and of the services, once all are healthy. Until then, it names each one that fails.
    /// </summary>
    /// <param name="builder">The builder of the application.</param>
    /// <returns>The same builder.</returns>
    public static IDistributedApplicationBuilder PrintAddresses(this IDistributedApplicationBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        if (IsProgram(builder) && builder.ExecutionContext.IsRunMode)
        {
            builder.Services.AddHostedService<AddressPrinter>();
        }

        return builder;
    }

    private static bool IsProgram(IDistributedApplicationBuilder builder) => builder.AppHostAssembly == Assembly.GetEntryAssembly();
}
