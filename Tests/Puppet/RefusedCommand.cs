using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet;

internal static class RefusedCommand
{
    /// <summary>Starts a release that is refused, and does not catch the exception.</summary>
    public static Task RunAsync(string connection)
    {
        var builder = Host.CreateApplicationBuilder();
        builder.Configuration["ConnectionStrings:redis"] = connection;
        var comparison = new Comparison("the table", _ => Task.FromResult<IEnumerable<string>>(["The table is hidden."]));
        builder.Services.AddRedisCoordinationCore().Configure(options => options.Release.Comparisons.Add(_ => comparison));
        return builder.Build().RunAsync();
    }
}
