using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Uses the template from the packed packages, with the commands of docs/tutorial/get-started.md.</summary>
[Collection(PackedPackagesCollection.Name)]
[Trait("Speed", "Long")]
public sealed class TemplateTests(PackedPackages packages)
{
    private const string RestartTest = """
        using System.Net;
        using Aspire.Hosting.Testing;
        using AspireRedis.Testing;
        using Microsoft.AspNetCore.Hosting;
        using Microsoft.AspNetCore.Mvc.Testing;
        using Microsoft.AspNetCore.TestHost;
        using Microsoft.Extensions.DependencyInjection;
        using Xunit;

        [assembly: Xunit.v3.Parallelization(Mode = Xunit.Sdk.ParallelMode.None)]

        public sealed class TracingTests
        {
            [Fact]
            public async Task Services_without_a_collector_start_no_tracing()
            {
                await using var api = new WebApplicationFactory<my_cinema.Api.Seat>().WithWebHostBuilder(UseMemory);
                await using var worker = new WebApplicationFactory<my_cinema.Worker.SeatDemand>().WithWebHostBuilder(UseMemory);

                Assert.Null(api.Services.GetService(typeof(OpenTelemetry.Trace.TracerProvider)));
                Assert.Null(worker.Services.GetService(typeof(OpenTelemetry.Trace.TracerProvider)));
            }

            private static void UseMemory(IWebHostBuilder host)
                => host.ConfigureTestServices(services => services.UseInMemoryRedis(new InMemoryRedis(new TestClock())));
        }

        public sealed class RestartTests
        {
            [Fact]
            public async Task Seat_survives_a_restart_and_is_shown_to_operators()
            {
                using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(5));
                var file = Directory.GetFiles(AppContext.BaseDirectory, "*cinema.AppHost.dll").Single();
                var appHost = System.Reflection.Assembly.LoadFrom(file).EntryPoint!.DeclaringType!;
                string[] settings = ["--Redis:Mode=executable", "--DcpPublisher:WaitForResourceCleanup=true"];
                foreach (var expected in new[] { HttpStatusCode.OK, HttpStatusCode.Conflict })
                {
                    var builder = await DistributedApplicationTestingBuilder.CreateAsync(appHost, settings, timeout.Token);
                    await using var app = await builder.BuildAsync(timeout.Token);
                    await app.StartAsync(timeout.Token);
                    await app.ResourceNotifications.WaitForResourceHealthyAsync("api", timeout.Token);
                    using var http = app.CreateHttpClient("api");

                    Assert.Equal(expected, (await http.PostAsync("/seats/A1/hold?buyer=Annabel", null)).StatusCode);
                    Assert.Contains("Annabel", await http.GetStringAsync("/operations/api/records?id=A1"));
                    await app.ResourceNotifications.WaitForResourceHealthyAsync("worker", timeout.Token);
                    foreach (var row in new[] { "redis-locks", "redis-failovers", "redis-group-expiry", "redis-group-statistics" })
                    {
                        await app.ResourceNotifications.WaitForResourceAsync(
                            row, e => $"{e.Snapshot.HealthStatus}" == "Healthy" && e.Snapshot.Urls.Length == 1, timeout.Token);
                    }
                    Assert.Contains("password=", await app.GetConnectionStringAsync("redis"));
                    http.DefaultRequestHeaders.Host = "evil.example";
                    Assert.Equal(HttpStatusCode.BadRequest, (await http.GetAsync("/health")).StatusCode);
                    await app.StopAsync(timeout.Token);
                }
            }
        }
        """;

    [Fact]
    public async Task New_application_passes_its_tests_keeps_its_data_and_has_status_rows()
    {
        var folder = await packages.CreateFromTemplateAsync("my-cinema");
        var tests = Directory.GetDirectories(folder, "*.Tests").Single();
        await File.WriteAllTextAsync(Path.Combine(tests, "RestartTests.cs"), RestartTest);
        var output = await DotNet.RunAsync(packages.Projects, "test", "my-cinema");

        Assert.Matches(@"Failed:\s+0, Passed:\s+9,", output);
        Assert.True(File.Exists(Path.Combine(folder, ".gitignore")));
    }

    [Fact]
    public async Task Dotnet_run_prints_the_errors_of_a_start_and_the_addresses()
    {
        var folder = await packages.CreateFromTemplateAsync("Theatre");
        var project = Path.Combine(folder, "Theatre.AppHost");
        await DotNet.RunAsync(project, "build");
        string[] settings = [$"--Redis:Mode={RedisMode.Available}", "--KeepData=false"];

        await AppHostRun.AssertErrorIsPrintedAsync(project, "Debug");

        await using (var appHost = AppHostRun.Start(project, "Debug", settings))
        {
            using var http = new HttpClient();
            using var hold = await http.PostAsync($"{await appHost.ReadAddressAsync("api")}/seats/A1/hold?buyer=ann", content: null);
            hold.EnsureSuccessStatusCode();
            Assert.Contains("<html", await http.GetStringAsync(await appHost.ReadAddressAsync("Operations")), StringComparison.Ordinal);
            await appHost.StopAsync();
        }

        // Without its setting Redis:ApplicationName, the worker refuses to start.
        await File.WriteAllTextAsync(Path.Combine(folder, "Theatre.Worker", "appsettings.json"), "{}");
        await using var broken = AppHostRun.Start(project, "Debug", settings);
        await broken.WaitForOutputAsync("AppHost: error: worker did not start.", AppHostRun.Bound);
        Assert.DoesNotContain("The application is running.", broken.Output, StringComparison.Ordinal);
        await broken.StopAsync();
    }
}
