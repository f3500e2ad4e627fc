using System.Diagnostics;
using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Load;
using AspireRedis.Chaos.Shop;
using AspireRedis.Chaos.Soak;
using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Chaos.BadDay;

/// <summary>
/// Plays an ordinary bad day: Redis is frozen, the mail server is down, a rolling update meets open pages, and three times as many
/// customers come as the shop can serve. Nobody repairs anything.
/// </summary>
/// <remarks>The shop has its own settings, except for the limits of one stranger, because all customers have the same address.</remarks>
internal sealed class BadDayRun(LocalRedis redis, LocalShop shop, MailServer mail, SoakOptions options, CancellationToken stopping)
{
    // The sizes that the docs give for the replication backlog, a paid order in its first hour, and an email that waits for a retry.
    private const long BacklogBytes = 64 << 20;
    private const long OrderBytes = 3_300;
    private const long WaitingEmailBytes = 800;

    private const int MaxRefusalsPerCustomer = 3;

    private static readonly TimeSpan s_sample = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_overload = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_recovery = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan s_maxStop = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan s_usualPatience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_outage = TimeSpan.FromSeconds(40);
    private static readonly TimeSpan s_drainBound = TimeSpan.FromMinutes(5);

    // An email waits for up to five minutes before its next attempt.
    private static readonly TimeSpan s_settleBound = TimeSpan.FromMinutes(8);

    private readonly History _history = new(TimeProvider.System);
    private readonly Assortment _assortment = new(shelves: 1, rate: 200, interval: TimeSpan.FromHours(1));
    private readonly List<string> _findings = [];

    /// <returns>true if the day has done no harm.</returns>
    public static async Task<bool> RunAsync(string directory, SoakOptions options, CancellationToken stopping)
    {
        var topology = new RedisTopologyOptions().ForShop();
        await using var redis = await LocalRedis.StartAsync(RedisTopology.Create(topology), Path.Combine(directory, "redis"), stopping);
        await using var shop = new LocalShop(redis.ConnectionString, new()
        {
            Instances = 2,
            Checkout = options.Shop,
            MailDirectory = Path.Combine(directory, "mail"),
            LogDirectory = Directory.CreateDirectory(Path.Combine(directory, "logs")).FullName,
        });
        using var mail = new MailServer(shop.MailDirectory);
        mail.Start();
        shop.Settings["Mail__Smtp__Host"] = "127.0.0.1";
        shop.Settings["Mail__Smtp__Port"] = $"{mail.Port}";
        shop.Settings["Mail__Smtp__Security"] = "None";

        // Thousands of customers wait after the outage. They share one address, whose limits must not slow their retries.
        shop.Settings["Requests__MaxConnections"] = "100000";
        shop.Settings["RateLimits__orders__TokenLimit"] = "20000";
        shop.Settings["RateLimits__orders__TokensPerPeriod"] = "10000";

        // The default outside Development.
        shop.Settings["Drain__For"] = "00:00:05";
        await shop.StartAsync();
        return await new BadDayRun(redis, shop, mail, options, stopping).PlayAsync();
    }

    private async Task<bool> PlayAsync()
    {
        await _assortment.PutAsync(shop.Inventory[0].Http, stopping);
        await using var readiness = new Readiness(shop.Orders);
        var addresses = shop.Orders.Select(orders => orders.Address).ToList();
        using var customers = new Customers(addresses, _assortment, _history, options.Seed, 1, readiness) { Patience = s_usualPatience };
        var capacity = await MeasureCapacityAsync(customers);

        using var closing = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        var buying = customers.RunAsync(closing.Token);
        var pages = Task.WhenAll(shop.Orders.Select(orders => KeepPageOpenAsync(orders, closing.Token)));
        await FreezeRedisAsync(customers, capacity);
        if (!options.IsOnlyOutage)
        {
            await PlayMailOutageAsync(customers, capacity);
        }

        await closing.CancelAsync();
        await Task.WhenAll(buying, pages);
        await CheckResultAsync();
        _findings.Take(20).ToList().ForEach(Console.WriteLine);
        var maxRate = options.IsOnlyOutage ? customers.Rate : (int)(3 * capacity);
        var summary = $"No harm to {_history.Acknowledged} orders, with up to {maxRate} customers per second.";
        Console.WriteLine(_findings.Count == 0 ? summary : $"{_findings.Count} findings.");
        return _findings.Count == 0;
    }

    /// <summary>Freezes all Redis servers at 40% of the shop's capacity, and measures how the shop serves the waiting customers.</summary>
    private async Task FreezeRedisAsync(Customers customers, double capacity)
    {
        customers.Rate = (int)(0.4 * capacity);
        customers.Patience = s_outage + s_drainBound;
        await Task.Delay(s_sample, stopping);

        Console.WriteLine($"With {customers.Rate} customers per second, all Redis servers freeze for {s_outage.TotalSeconds} s.");
        var servers = redis.Topology.Servers.Select(server => redis[server]).ToList();
        servers.ForEach(server => server.Freeze());
        await Task.Delay(s_outage, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var waiting = customers.Waiting;
        servers.ForEach(server => server.Thaw());

        var back = DateTimeOffset.UtcNow;
        while (!HasRecovered() && DateTimeOffset.UtcNow - back < s_drainBound)
        {
            await Task.Delay(TimeSpan.FromSeconds(1), stopping);
        }
        Require(HasRecovered(), $"The shop has not recovered {s_drainBound.TotalMinutes} minutes after the outage of Redis.");
        customers.Patience = s_usualPatience;

        var refusals = RefusalsSince(back);
        var perCustomer = (double)refusals.Count / waiting;
        var untilLast = refusals.DefaultIfEmpty(back).Max() - back;
        var longestWait = _history.LongestWait(back, DateTimeOffset.UtcNow);
        Console.WriteLine($"When the servers are back, {waiting} customers are waiting.");
        Console.WriteLine($"  refusals after that: {refusals.Count}, or {perCustomer:0.00} for each waiting customer");
        Console.WriteLine($"  time until the last refusal: {untilLast.TotalSeconds:0.0} s");
        Console.WriteLine($"  longest wait of a customer, including the outage: {longestWait.TotalSeconds:0} s");
        Require(perCustomer <= MaxRefusalsPerCustomer, $"After the outage, each waiting customer was refused {perCustomer:0.0} times.");

        // A customer may be waiting out a long Retry-After, so a period without refusals is not enough.
        bool HasRecovered() => customers.Waiting <= customers.Rate && RefusalsSince(DateTimeOffset.UtcNow - s_sample).Count == 0;
    }

    /// <summary>Returns the times of the requests that got an error or no answer, so that their customers had to retry.</summary>
    private List<DateTimeOffset> RefusalsSince(DateTimeOffset since)
        => [.. _history.AnswersSince(since).Where(answer => answer.Failed).Select(answer => answer.At)];

    /// <summary>Updates all services and overloads the shop while the mail server is down.</summary>
    private async Task PlayMailOutageAsync(Customers customers, double capacity)
    {
        var usualRate = (int)(capacity / 5);
        customers.Rate = usualRate;
        await Task.Delay(s_sample, stopping);
        Console.WriteLine($"With {usualRate} customers per second, the median order takes {await MeasureLatencyAsync():0} ms.");

        Console.WriteLine("The mail server goes down.");
        mail.Stop();
        await UpdateServicesAsync();

        // The baseline must differ from the later sample only by the overload. In both, the worker retries thousands of emails on the
        // cores that also serve the orders. A sample from before the outage would be much faster than either.
        var usualLatency = await MeasureLatencyAsync();
        Console.WriteLine($"Before the overload, the median order takes {usualLatency:0} ms.");
        await OverloadAsync(customers, capacity);

        customers.Rate = usualRate;
        await Task.Delay(s_recovery - (s_sample / 2), stopping);
        var latency = await MeasureLatencyAsync(s_sample / 2);
        Console.WriteLine($"In the last 5 of the 15 s after the overload, the median order takes {latency:0} ms.");
        Require(latency <= 2 * usualLatency, "Orders are still slow 15 s after the overload.");

        Console.WriteLine("The mail server is back.");
        mail.Start();
    }

    /// <summary>Returns the best rate at which the shop completes orders while nothing is wrong.</summary>
    private async Task<double> MeasureCapacityAsync(Customers customers)
    {
        // The first rounds are slow, because the services still compile their code.
        const int Rounds = 6;
        const int Orders = 1_500;
        var best = 0.0;
        for (var round = 1; round <= Rounds; round++)
        {
            var before = await CountPaidAsync();
            var watch = Stopwatch.StartNew();
            await customers.ServeAsync(first: 1_000_000 + (round * Orders), Orders, atOnce: 64, stopping);
            best = Math.Max(best, (await CountPaidAsync() - before) / watch.Elapsed.TotalSeconds);
        }
        Console.WriteLine($"At its best, the shop completes {best:0} orders per second.");
        return best;
    }

    private async Task UpdateServicesAsync()
    {
        var longest = TimeSpan.Zero;
        foreach (var instance in shop.Services)
        {
            var watch = Stopwatch.StartNew();
            await instance.StopAsync(stopping);
            longest = watch.Elapsed > longest ? watch.Elapsed : longest;
            await instance.LaunchAsync();
            await Eventually.HoldsAsync(() => instance.Http.GetStringAsync("/health", stopping), "it is ready", ShopUnderTest.RecoveryBound);
        }
        Console.WriteLine($"A rolling update has replaced all instances. The longest stop took {longest.TotalSeconds:0.0} s.");
        Require(longest < s_maxStop, "An open page has delayed a stop.");
    }

    private async Task OverloadAsync(Customers customers, double capacity)
    {
        var before = await CountPaidAsync();
        var watch = Stopwatch.StartNew();
        var since = DateTimeOffset.UtcNow;
        customers.Rate = (int)(3 * capacity);
        await Task.Delay(s_overload, stopping);
        var rate = (await CountPaidAsync() - before) / watch.Elapsed.TotalSeconds;
        var refused = RefusalsSince(since).Count;
        Console.WriteLine(
            $"With {customers.Rate} customers per second, the shop completes {rate:0} orders per second, or {rate / capacity:P0} "
            + $"of its best rate. It refuses {refused} requests.");
        Require(rate >= capacity / 2, "The overload has cost more than half of the best rate.");
    }

    private async Task CheckResultAsync()
    {
        var connection = ConfigurationOptions.Parse(await redis.DirectConnectionStringAsync(stopping));
        await using var reader = await StateReader.ConnectAsync(connection);
        var watch = Stopwatch.StartNew();
        string? unfinished;
        do
        {
            await Task.Delay(TimeSpan.FromSeconds(2), stopping);
            unfinished = await reader.UnsettledAsync() ?? await ShopUnderTest.MissingAsync(redis, shop.Services, stopping);
        }
        while (unfinished is not null && watch.Elapsed < s_settleBound);
        Require(unfinished is null, $"The shop needs an operator: {unfinished}");

        var seen = new Observations(
            _history.Purchases,
            await reader.OrdersAsync(),
            await reader.ProductsAsync(_assortment.Initial),
            await reader.HeldAsync(),
            await StateReader.MailsAsync(shop.MailDirectory));
        _findings.AddRange(Checker.Check(seen).Select(violation => $"{violation}"));
        _findings.AddRange(shop.Services.Select(service => service.Crash).OfType<string>());

        var info = NodeFields.OfInfo((string)(await AskAsync("INFO", "everything"))!);
        Require(info.Find("errorstat_OOM") is null, "Redis was full.");

        // A faster machine takes more orders, so the limit depends on their number.
        var limit = BacklogBytes + (seen.Orders.Count * (OrderBytes + WaitingEmailBytes));
        var peak = info.Number("used_memory_peak");
        Require(peak <= limit, "Redis has used more memory than the docs specify.");
        Console.WriteLine(
            $"After {watch.Elapsed.TotalSeconds:0} s, {seen.Orders.Count} orders have ended, and {seen.Mails.Count} emails have arrived. "
            + $"Redis has used at most {peak >> 20} of {limit >> 20} MB.");
    }

    /// <summary>Returns the median time of the requests in the coming period, in milliseconds. A failed one counts as endless.</summary>
    private async Task<double> MeasureLatencyAsync(TimeSpan? period = null)
    {
        var since = DateTimeOffset.UtcNow;
        await Task.Delay(period ?? s_sample, stopping);
        var times = _history.AnswersSince(since).Select(answer => answer.Failed ? double.PositiveInfinity : answer.Took.TotalMilliseconds);
        var sorted = times.DefaultIfEmpty(double.PositiveInfinity).Order().ToList();
        return sorted[sorted.Count / 2];
    }

    /// <summary>Returns the number of orders whose payment has ended, because each of them asks for one email.</summary>
    private async Task<long> CountPaidAsync() => (long)(await AskAsync("XLEN", "email_stream:{orders:0}"))!;

    private async Task<object?> AskAsync(params string[] command)
        => await redis[await redis.CurrentPrimaryAsync(stopping)].ExecuteAsync(stopping, command);

    /// <summary>Follows the live streams of the shop's page, and reconnects as a browser does.</summary>
    private static Task KeepPageOpenAsync(ServiceInstance orders, CancellationToken closing)
    {
        return Task.WhenAll(FollowAsync("/system/stream"), FollowAsync("/product-stream"));

        async Task FollowAsync(string path)
        {
            while (!closing.IsCancellationRequested)
            {
                await ReadAsync(path).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                await Task.Delay(TimeSpan.FromSeconds(1), closing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        async Task ReadAsync(string path)
        {
            await using var events = await orders.Http.GetStreamAsync(path, closing);
            await events.CopyToAsync(Stream.Null, closing);
        }
    }

    private void Require(bool condition, string finding)
    {
        if (!condition)
        {
            _findings.Add(finding);
        }
    }
}
