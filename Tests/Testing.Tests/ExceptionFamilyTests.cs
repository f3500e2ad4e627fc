using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;
using StackExchange.Redis;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests what the library's exceptions report, and how handlers and jobs react to them.</summary>
[Trait("Speed", "Fast")]
public sealed partial class ExceptionFamilyTests : TestHosts
{
    private static readonly RedisServerException s_full = new(RedisErrorKind.OutOfMemory, CommandFlags.None, "OOM");
    private static readonly RedisServerException s_forbidden = new(RedisErrorKind.NoPermission, CommandFlags.None, "NOPERM");

    private static readonly Dictionary<string, Exception> s_failures = new()
    {
        ["unavailable"] = new RedisUnavailableException(new IOException()),
        ["lost reply"] = new RedisOutcomeUnknownException(new IOException()),
        ["not durable"] = new NotDurableException(1, 0, TimeSpan.Zero, RedisResult.Create(1)),
        ["standby"] = new RegionNotActiveException("b", "a", 1),
        ["no quorum"] = (Exception)Activator.CreateInstance(typeof(NoQuorumException),
            System.Reflection.BindingFlags.Instance | System.Reflection.BindingFlags.NonPublic, null,
            ["a", 3, Array.Empty<RedlockNodeError>()], null)!,
        ["full"] = new TransactionRejectedException(s_full),
        ["forbidden"] = new TransactionRejectedException(s_forbidden),
        ["slow transaction"] = new TransactionTimeoutException(TimeSpan.Zero),
        ["unfinished projection"] = new ProjectionNotReadyException("row@v1"),
        ["busy lock"] = new LeaseNotAcquiredException("a", TimeSpan.Zero),
        ["lost lease"] = new LeaseLostException("a"),
        ["unsupported"] = new DurabilityNotSupportedException(Durability.Fsync, "no"),
        ["wrapped"] = new InvalidOperationException("The application's own message.", new RedisUnavailableException(new IOException())),
        ["another full Redis"] = s_full,
        ["forbidden for a script"] = s_forbidden,
        ["another multiplexer"] = new RedisTimeoutException(CommandFlags.None, "sent", CommandStatus.Sent),
        ["another system"] = new HttpRequestException("reset", new IOException()),
    };

    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());

    [Fact]
    public void Exception_table_in_the_docs_describes_every_exception()
    {
        var page = File.ReadAllText(Path.Combine(AppContext.BaseDirectory, "errors.md"));
        var documented = Row().Matches(page).Select(row => $"{row.Groups[1]} {row.Groups[2]} {row.Groups[3]} {row.Groups[4]}");
        var examples = s_failures.Values.OfType<CoordinationException>().ToList();
        var family = typeof(CoordinationException).Assembly.GetTypes().Where(type => type.IsSubclassOf(typeof(CoordinationException)));

        Assert.Empty(family.Except(examples.Select(example => example.GetType())));
        Assert.Equal(
            examples.Select(e => $"{e.GetType().Name} {e.Outcome} {YesOrNo(e.IsTransient)} {YesOrNo(RedisFailure.IsOutage(e))}"),
            documented);

        static string YesOrNo(bool value) => value ? "yes" : "no";
    }

    [Theory]
    [InlineData("unavailable", true)]
    [InlineData("not durable", true)]
    [InlineData("no quorum", false)]
    [InlineData("full", true)]
    [InlineData("wrapped", true)]
    [InlineData("another full Redis", false)]
    [InlineData("another multiplexer", false)]
    [InlineData("forbidden", false)]
    [InlineData("forbidden for a script", false)]
    [InlineData("busy lock", false)]
    [InlineData("another system", false)]
    public async Task Only_outage_exceptions_are_exempt_from_the_attempt_limit(string failure, bool isOutage)
    {
        OnEvent = (_, _, _) => Deliveries.Count == 1 ? throw s_failures[failure] : Task.CompletedTask;
        OnJob = _ => Occurrences.Count == 1 ? throw s_failures[failure] : Task.CompletedTask;
        await StartAsync(redis => redis
            .AddRecurringJob<Handler>("daily", "1 0 * * *", job => job.MaxAttempts = 1)
            .AddHandler<Credited, Handler>("bank", group => group.MaxDeliveries = 1));
        await Events.PublishAsync(new Credited("ann"));

        await _redis.AdvanceAsync(TimeSpan.FromHours(1));

        var attempts = isOutage ? 2 : 1;
        Assert.Equal((attempts, attempts), (Deliveries.Count, Occurrences.Count));
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    [GeneratedRegex(@"^\| `(\w+Exception)` \|[^|]+\| `(\w+)` \| (\w+) \| (\w+) \|", RegexOptions.Multiline)]
    private static partial Regex Row();
}
