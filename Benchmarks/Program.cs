using System.Globalization;
using System.Text.Json;
using AspireRedis.Benchmarks;
using AspireRedis.Benchmarks.Availability;
using AspireRedis.Benchmarks.Growth;
using AspireRedis.Benchmarks.LiveViews;
using AspireRedis.Benchmarks.Locks;
using AspireRedis.Benchmarks.Operations;
using AspireRedis.Benchmarks.Orders;
using AspireRedis.Benchmarks.Outbox;
using AspireRedis.Benchmarks.Projections;
using AspireRedis.Benchmarks.RateLimits;
using AspireRedis.Benchmarks.Sagas;
using AspireRedis.Benchmarks.Streams;
using AspireRedis.Benchmarks.Transactions;

var selection = new Selection(Option("--only") ?? "");
ISuite[] suites =
[
    new AvailabilitySuite(), new BacklogSuite(), new CostsSuite(selection), new FairnessSuite(), new GrowthSuite(selection),
    new IsolationSuite(), new LiveViewsSuite(),
    new LocksSuite(selection), new MigrationSuite(), new OrdersSuite(), new OutboxSuite(), new ProjectionsSuite(selection),
    new RateLimitsSuite(), new SagasSuite(), new SchedulesSuite(), new StreamsSuite(selection), new TransactionsSuite(),
];

if (args is [Worker.Verb, var of, .. var rest])
{
    await Array.Find(suites, s => s.Name == of)!.WorkAsync(rest);
    return Environment.ExitCode;
}
var suite = args.Length > 0 ? Array.Find(suites, s => s.Name == args[0]) : null;
if (suite is null)
{
    Console.Error.WriteLine(
        "Benchmarks SUITE [--quick] [--only WORD,...] [--disk local|slow|none] [--json FILE] [--report FOLDER]; "
        + $"suites: {string.Join(", ", suites.Select(s => s.Name))}");
    return 2;
}
var quick = args.Contains("--quick");
var diskName = Option("--disk") ?? (quick ? suite.Disks[0].Name : null);
var disks = suite.Disks.Where(disk => disk.Name == (diskName ?? disk.Name)).ToList();
if (disks.Count == 0)
{
    Console.Error.WriteLine($"For this suite, --disk must be one of: {string.Join(", ", suite.Disks.Select(disk => disk.Name))}.");
    return 2;
}
if (selection != Selection.All && !suite.Parts.Any(selection.Includes))
{
    Console.Error.WriteLine($"--only selects no part of this suite. Its parts: {string.Join(", ", suite.Parts.DefaultIfEmpty("none"))}.");
    return 2;
}
if (selection != Selection.All && args.Contains("--report"))
{
    Console.Error.WriteLine("A report needs the whole suite. Omit --only or --report.");
    return 2;
}
OrderedDictionary<Disk, SuiteResult> results = [];
foreach (var disk in disks)
{
    Console.WriteLine($"== {disk.Title}");
    results[disk] = await disk.RunAsync(suite, quick);
    if (results[disk].Table is { } table)
    {
        Console.Write(table);
        continue;
    }
    foreach (var m in results[disk].Measurements)
    {
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{m.Name,-48} {m.Value,10:0.000} {m.Unit}"));
    }
}
if (Option("--json") is { } json)
{
    var byDisk = results.ToDictionary(result => result.Key.Name, result => result.Value.Measurements);
    await File.WriteAllTextAsync(json, JsonSerializer.Serialize(byDisk, JsonSerializerOptions.Web));
}
if (Option("--report") is { } folder)
{
    await Report.WriteAsync(folder, suite, results, quick);
}
return 0;

string? Option(string name) => Array.IndexOf(args, name) is var at and >= 0 && at + 1 < args.Length ? args[at + 1] : null;
