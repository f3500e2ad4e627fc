using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

/// <summary>Compares the bytes that the same work allocates at one size, and at ten times that size.</summary>
[Collection(WholeProcessCollection.Name)]
public sealed class MemoryGrowthTests : TestHosts
{
    private const int Size = 150;
    private const int MaxLinearRatio = 13;
    private const int MaxConstantRatio = 2;
    private static readonly OrderedIndex<Account, long> s_byBalance = new("all", account => account.Balance);
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    private IServiceProvider _services = null!;

    private InMemoryRedis Redis => Latest<InMemoryRedis>();

    private IRedisStore Records => Latest<IRedisStore>();

    private IConsumerGroups Groups => Latest<IConsumerGroups>();

    [Theory]
    [InlineData("unordered")]
    [InlineData("one key")]
    [InlineData("many keys")]
    [InlineData("many tenants")]
    public Task Events_cost_linear_bytes(string keys)
        => AssertLinearAsync(redis => Keyed(redis, keys).AddHandler<Credited, Handler>("bank"), DrainBacklogAsync);

    [Theory]
    [InlineData("unordered")]
    [InlineData("one key")]
    public Task Batches_cost_linear_bytes(string keys)
    {
        return AssertLinearAsync(Declare, DrainBacklogAsync);

        void Declare(RedisCoordinationBuilder redis)
            => Keyed(redis, keys).AddBatchHandler<Credited, BatchHandler>("bank", group => group.BatchSize = 3);
    }

    [Theory]
    [InlineData(RetryScope.Event)]
    [InlineData(RetryScope.FairnessKey)]
    public Task Retries_cost_linear_bytes(RetryScope scope)
    {
        return AssertLinearAsync(redis => Keyed(redis, "many tenants").AddHandler<Credited, Handler>("bank"), async size =>
        {
            OnEvent = (credited, _, _) => throw new RetryLaterException(TimeSpan.FromSeconds(1 + (credited.Amount % 5)), scope);
            await PublishAsync(size);
            Deliveries.Clear();
            OnEvent = (_, _, _) => Task.CompletedTask;
            await Redis.AdvanceAsync(TimeSpan.FromSeconds(5));
            Assert.Equal(size, Deliveries.Count);
        });
    }

    [Fact]
    public Task Events_that_no_instance_can_read_cost_linear_bytes()
    {
        return AssertLinearAsync(Declare, async size =>
        {
            await WriteAsync(size, (tx, number) => tx.Publish(new Audited($"{number}")));
            await PublishAsync(size);
            Assert.Equal(size, (await Groups.DescribeAsync(Stream, "bank"))!.Lag);
        });

        static void Declare(RedisCoordinationBuilder redis) => redis
            .ConfigureEvent<Credited>(events => events.OrderingKey = credited => credited.AccountId)
            .ConfigureEvent<Audited>(events =>
            {
                events.Stream = Stream;
                events.OrderingKey = audited => $"note {audited.Note}";
            })
            .AddHandler<Credited, Handler>("bank");
    }

    [Fact]
    public Task Timers_cost_linear_bytes()
    {
        return AssertLinearAsync(redis => redis.AddHandler<Credited, Handler>("bank"), async size =>
        {
            await WriteAsync(size, (tx, number) => tx.Schedule(new Credited("ann"), TimeSpan.FromSeconds(1 + (number % 5)), $"{number}"));
            await Redis.AdvanceAsync(TimeSpan.FromSeconds(5));
            Assert.Equal(size, Deliveries.Count);
        });
    }

    [Fact]
    public Task Histories_and_their_projection_cost_linear_bytes()
    {
        return AssertLinearAsync(Declare, async size =>
        {
            for (var number = 0; number < size; number++)
            {
                var id = number % 2 == 0 ? "long" : $"{number}";
                await Records.TransactAsync(tx => tx.AppendAsync<Account>(id, new Credited(id)));
            }

            await Redis.WaitUntilIdleAsync();
            Assert.Equal(size / 2, (await Records.GetAsync<Total>("long"))!.Count);
        });

        static void Declare(RedisCoordinationBuilder redis) => redis
            .Record<Account>(record => record
                .StartsWith<Credited>(credited => new Account(credited.Amount))
                .Fold<Credited>((account, credited) => new Account(account.Balance + credited.Amount)))
            .Record<Total>(record => record
                .Projects<Account>(new Total(0), account => account.On<Credited>((total, _) => new Total(total.Count + 1))));
    }

    [Fact]
    public Task Sagas_cost_linear_bytes()
    {
        return AssertLinearAsync(redis => redis.AddSaga<Total>(saga => saga.Step<CountingStep>("count")), async size =>
        {
            await WriteAsync(size, (tx, number) => tx.Start($"{number}", new Total(0)));
            await Redis.WaitUntilIdleAsync();
            Assert.Equal(SagaStatus.Completed, (await Latest<ISagas>().GetAsync<Total>($"{size - 1}"))!.Status);
        });
    }

    [Theory]
    [InlineData("many names")]
    [InlineData("one name")]
    [InlineData("shared")]
    public Task Leases_cost_linear_bytes(string kind)
    {
        // Other threads can add half as much as this small work allocates. The lowest reading lacks their bytes.
        return AssertRatioAsync(MaxLinearRatio, _ => { }, async size =>
        {
            var readings = await MeasureRepeatedlyAsync(() => UseLeasesAsync(size));
            return readings.Min();
        });

        async Task UseLeasesAsync(int size)
        {
            var leases = kind == "shared" ? Latest<ISharedLeaseProvider>().Shared : Latest<ILeaseProvider>();
            var options = new LeaseOptions { WaitTimeout = s_hour };
            var names = Enumerable.Range(0, size).Select(number => kind == "many names" ? $"{number}" : "one");
            foreach (var request in names.Select(name => leases.TryAcquireAsync(name, options)).ToList())
            {
                await (await request)!.DisposeAsync();
            }
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public Task Page_and_count_of_an_index_cost_the_same_in_a_longer_list(bool descending)
    {
        return AssertConstantAsync(Declare, FillAsync, async () =>
        {
            var ascending = Records.Query(s_byBalance).From(5);
            var query = descending ? ascending.Descending() : ascending;
            var first = await query.ToPageAsync(count: 10);
            var second = await query.ToPageAsync(count: 10, first.Next);
            Assert.Equal(10, second.Items.Count);
            Assert.InRange(await query.CountAsync(), 20, long.MaxValue);
        });

        static void Declare(RedisCoordinationBuilder redis)
            => redis.Record<Account>(record => record.Index(s_byBalance));

        Task FillAsync(int size) => WriteAsync(size, (tx, number) => tx.Set($"{number}", new Account(number)));
    }

    [Fact]
    public Task Page_of_dead_letters_costs_the_same_in_a_longer_list()
    {
        OnEvent = (_, _, _) => throw new PermanentFailureException("Never");
        return AssertConstantAsync(redis => redis.AddHandler<Credited, Handler>("bank"), PublishAsync, async () =>
        {
            var page = await Latest<IDeadLetters>().ListAsync(Stream, count: 2);
            Assert.Equal(2, page.Items.Count);
        });
    }

    [Fact]
    public Task Status_and_largest_backlogs_cost_the_same_with_more_waiting_tenants()
    {
        OnEvent = (_, _, _) => throw new RetryLaterException(s_hour);
        return AssertConstantAsync(redis => Keyed(redis, "many tenants").AddHandler<Credited, Handler>("bank"), PublishAsync, async () =>
        {
            Assert.Equal(0, (await Groups.DescribeAsync(Stream, "bank"))!.Lag);
            Assert.Equal(10, (await Groups.ListBacklogsAsync(Stream, "bank")).Count);
        });
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Services.UseInMemoryRedis().AddSingleton<TimeProvider>(new TestClock());

    private static RedisCoordinationBuilder Keyed(RedisCoordinationBuilder redis, string keys) => keys switch
    {
        "one key" => redis.ConfigureEvent<Credited>(events => events.OrderingKey = _ => "one"),
        "many keys" => redis.ConfigureEvent<Credited>(events => events.OrderingKey = credited => credited.AccountId),
        "many tenants" => redis.ConfigureEvent<Credited>(events => events.FairnessKey = credited => credited.AccountId),
        _ => redis,
    };

    private static async Task<long> AllocatedByAsync(Func<Task> work)
    {
        var before = GC.GetTotalAllocatedBytes(precise: true);
        await work();
        return GC.GetTotalAllocatedBytes(precise: true) - before;
    }

    private static async Task<List<long>> MeasureRepeatedlyAsync(Func<Task> work)
    {
        List<long> readings = [];
        for (var i = 0; i < 11; i++)
        {
            readings.Add(await AllocatedByAsync(work));
        }

        return readings;
    }

    private T Latest<T>()
        where T : notnull => _services.GetRequiredService<T>();

    private Task AssertLinearAsync(Action<RedisCoordinationBuilder> declare, Func<int, Task> work)
        => AssertRatioAsync(MaxLinearRatio, declare, size => AllocatedByAsync(() => work(size)));

    private Task AssertConstantAsync(Action<RedisCoordinationBuilder> declare, Func<int, Task> fill, Func<Task> read)
    {
        return AssertRatioAsync(MaxConstantRatio, declare, async size =>
        {
            await fill(size);

            // The median leaves out the reads during which a background task has allocated.
            var readings = await MeasureRepeatedlyAsync(read);
            return readings.Order().ElementAt(readings.Count / 2);
        });
    }

    private async Task AssertRatioAsync(int maxRatio, Action<RedisCoordinationBuilder> declare, Func<int, Task<long>> measure)
    {
        // The first use of a type fills caches, which would hide the growth.
        await MeasureAsync(30);
        var small = await MeasureAsync(Size);
        var large = await MeasureAsync(10 * Size);

        Assert.True(large <= maxRatio * small, $"Ten times the size allocates {large} bytes instead of {small}.");

        async Task<long> MeasureAsync(int size)
        {
            _services = (await StartAsync(declare)).Services;
            Deliveries.Clear();
            await Redis.WaitUntilIdleAsync();
            return await measure(size);
        }
    }

    private async Task WriteAsync(int count, Action<IRedisTransaction, int> write)
    {
        foreach (var numbers in Enumerable.Range(0, count).Chunk(50))
        {
            await Records.WriteAsync(tx => Array.ForEach(numbers, number => write(tx, number)));
        }
    }

    private async Task PublishAsync(int count)
    {
        await WriteAsync(count, (tx, number) => tx.Publish(new Credited($"{number}", number)));
        await Redis.WaitUntilIdleAsync();
    }

    private async Task DrainBacklogAsync(int size)
    {
        await Groups.PauseAsync(Stream, "bank");
        await PublishAsync(size);
        await Groups.ResumeAsync(Stream, "bank");
        await Redis.WaitUntilIdleAsync();
        Assert.True(await Groups.DescribeAsync(Stream, "bank") is { Lag: 0, Pending: 0, DeadLetters: 0 });
    }

    [RedisName("total")]
    public sealed record Total(int Count);

    public sealed class BatchHandler : IBatchHandler<Credited>
    {
        public Task HandleAsync(EventBatch<Credited> batch, CancellationToken cancellationToken) => Task.CompletedTask;
    }

    public sealed class CountingStep : IStep<Total>
    {
        public Task<Next<Total>> RunAsync(Total state, StepContext context, CancellationToken cancellationToken)
            => Task.FromResult(Next.Continue(new Total(state.Count + 1)));
    }
}
