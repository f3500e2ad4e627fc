using AspireRedis.Coordination.Tests.Features.Releases.Shapes.Support;
using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases.Shapes;

/// <summary>Tests the releases of a service that only reads the records or handles the events of another one.</summary>
public sealed class ReaderTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    private static readonly Order s_order = new(10, 3, "toys", Status.Open);

    private bool _areEvents;

    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Reader_may_drop_a_property_and_begin_to_read_another_in_two_releases(bool areEvents)
    {
        await BeginAsync<Discounted>(areEvents);

        var difference = await RefuseAsync(2, Add<WithoutDefault<Order>>);
        await RunAsync(3, Add<Plain<Order, int>>);
        var last = await DeployAsync(4, Add<WithoutDefault<Order>>);

        Assert.Equal("10toys", await PassAsync<WithoutDefault<Order>>(last));
        Assert.EndsWith("deploy them in two separate releases.", difference, StringComparison.Ordinal);
        Assert.Empty(Warnings);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Rename_in_shared_contracts_is_refused_for_the_reader_and_for_the_writer(bool areEvents)
    {
        await BeginAsync<Order>(areEvents);

        var ofProperty = await RefuseAsync(2, Add<RenamedOrder>);
        var ofMember = await RefuseAsync(2, Add<UnpaidOrder>);
        Service = "Orders";
        var ofWriter = await RefuseAsync(2, Name<RenamedOrder>);

        Assert.Contains("[JsonPropertyName(\"discount\")]", ofProperty, StringComparison.Ordinal);
        Assert.Contains("[JsonStringEnumMemberName(\"Open\")]", ofMember, StringComparison.Ordinal);
        Assert.Contains("[JsonPropertyName(\"discount\")]", ofWriter, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Reader_is_refused_only_if_it_cannot_read_what_the_writer_stores(bool areEvents)
    {
        await BeginAsync<Plain<Order, long>>(areEvents);

        var ofType = await RefuseAsync(2, Add<Plain<Order, Guid>>);
        var ofMissing = await RefuseAsync(2, Add<DatedOrder>);
        var narrowed = await DeployAsync(3, Add<Plain<Order, short>>);

        Assert.Equal("10", await PassAsync<Plain<Order, short>>(narrowed));
        Assert.Contains("It changes $.amount from Int64 to Guid.", ofType, StringComparison.Ordinal);
        Assert.Contains("It adds $.day without a default.", ofMissing, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Class_of_records_that_nobody_has_stored_may_change()
    {
        await RunAsync(1, Add<Discounted>);

        await RunAsync(2, Add<Rebated>);

        Assert.Empty(Warnings);
    }

    private async Task BeginAsync<T>(bool areEvents)
        where T : class, IValue
    {
        _areEvents = areEvents;
        await RunAsync(1, Add<T>, PassAsync<T>);
    }

    /// <summary>Lets the writer store an order, and returns the meaning that a reader finds.</summary>
    private async Task<string> PassAsync<T>(IHost reader)
        where T : class, IValue
    {
        Service = "Orders";
        await RunAsync(1, Name<Order>, host => host.Store().WriteAsync(Write));
        Service = "Cinema";
        if (!_areEvents)
        {
            return (await reader.Store().GetAsync<T>("1"))!.Meaning;
        }

        string? meaning = null;
        await Eventually.TrueAsync(() => Notes.TryDequeue(out meaning), "the event is handled");
        return meaning!;
    }

    private void Write(IRedisTransaction tx)
    {
        if (_areEvents)
        {
            tx.Publish(s_order);
            return;
        }

        tx.Set("1", s_order);
    }

    private void Name<T>(RedisCoordinationBuilder redis)
        where T : class
    {
        if (_areEvents)
        {
            redis.ConfigureEvent<T>(options => options.Name = "order");
            return;
        }

        redis.Record<T>(record => record.Name("order"));
    }

    private void Add<T>(RedisCoordinationBuilder redis)
        where T : class, IValue
    {
        Name<T>(redis);
        if (_areEvents)
        {
            redis.AddHandler<T, Noting<T>>("notes");
        }
    }

    [RedisName("order")]
    public sealed record Order(int Amount, int Discount, string Category, Status Status) : IValue
    {
        public string Meaning => $"{Amount - Discount}";
    }

    [RedisName("order")]
    public sealed record RenamedOrder(int Amount, string Category, Status Status, int Rebate = 0) : IValue
    {
        public string Meaning => $"{Amount - Rebate}";
    }

    [RedisName("order")]
    public sealed record UnpaidOrder(int Amount, int Discount, string Category, RenamedStatus Status) : IValue
    {
        public string Meaning => $"{Status}";
    }

    [RedisName("order")]
    public sealed record DatedOrder(long Amount, DateOnly Day) : IValue
    {
        public string Meaning => $"{Amount}";
    }

    public sealed class Noting<T>(TestHosts test) : IEventHandler<T>
        where T : class, IValue
    {
        public Task HandleAsync(T message, EventContext context, CancellationToken cancellationToken)
        {
            ((ReaderTests)test).Notes.Enqueue(message.Meaning);
            return Task.CompletedTask;
        }
    }
}
