// Three contenders take turns with a lock on five independent Redis servers.
// Run: dotnet run --project samples/Redlock.AppHost
//
// On the dashboard, watch the row nightly-report, and choose Stop in the right-click menu of a server:
//   With one or two servers stopped, the lock still passes from one contender to the next.
//   With three stopped, the holder loses the lock, and nobody gets it until you start a server again.

var builder = DistributedApplication.CreateBuilder(args);
builder.PrintStartErrors().PrintAddresses();

var nodes = builder.AddRedlockNodes("locks", count: 5);

List<EndpointReference> contenders = [];
foreach (var name in new[] { "contender-1", "contender-2", "contender-3" })
{
    var contender = builder.AddDotnetProject(name, "../Redlock/Redlock.csproj")
        .WithHttpEndpoint()
        .WithoutHttpsCertificate()
        .WithReference(nodes)
        .WaitFor(nodes);
    contenders.Add(contender.GetEndpoint("http"));
}

builder.AddLockRow("nightly-report", contenders);

builder.Build().Run();
