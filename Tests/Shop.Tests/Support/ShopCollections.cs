using AspireRedis.Harness;
using AspireRedis.LocalServers;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>
/// A shop that several test classes use at the same time. Each test must create its own products and customers, and must not stop the Redis
/// servers or the three shared services.
/// </summary>
public sealed class ShopFixture : ServerFixture
{
    private static readonly SemaphoreSlim s_gate = new(1, 1);
    private static ShopSystem? s_shop;
    private static int s_users;

    public ShopSystem Shop { get; private set; } = null!;

    public override async Task StartAsync()
    {
        await s_gate.WaitAsync();
        try
        {
            Shop = s_shop ??= await ShopSystem.StartAsync(new() { Replicas = 1 });
            s_users++;
        }
        finally
        {
            s_gate.Release();
        }
    }

    public override async ValueTask DisposeAsync()
    {
        await s_gate.WaitAsync();
        try
        {
            if (Shop is not null && --s_users == 0)
            {
                s_shop = null;
                await Shop.DisposeAsync();
            }
        }
        finally
        {
            s_gate.Release();
        }
    }
}

/// <summary>A shop for all tests of one class.</summary>
public abstract class OwnShopFixture(Func<Task<ShopSystem>> startAsync) : ServerFixture
{
    public ShopSystem Shop { get; private set; } = null!;

    public override async Task StartAsync() => Shop = await startAsync();

    public override async ValueTask DisposeAsync()
    {
        if (Shop is not null)
        {
            await Shop.DisposeAsync();
        }
        GC.SuppressFinalize(this);
    }
}

/// <summary>A shop on a single server that accepts only TLS connections. Tests stop and kill its services.</summary>
public sealed class SingleServerShopFixture() : OwnShopFixture(() => ShopSystem.StartAsync(
    // As with a developer certificate, the connection string contains 'ssl=true', but no certificate authority.
    new() { Replicas = 0, Sentinels = 0, Tls = TestRunTls.TrustedCertificates }));

/// <summary>A shop on real Redis in which the tests decide on payments and timeouts.</summary>
public sealed class ManualShopFixture() : OwnShopFixture(() => ShopSystem.StartManualAsync());

[CollectionDefinition(nameof(ManualShop))]
public sealed class ManualShop : ICollectionFixture<ManualShopFixture>;

/// <summary>A shop without Redis, for tests of the shop's rules.</summary>
public sealed class MemoryShopFixture() : OwnShopFixture(() => ShopSystem.StartInMemoryAsync(isManual: false));

/// <summary>These tests run one after another, so each of them may advance the clock.</summary>
[CollectionDefinition(nameof(MemoryShop))]
public sealed class MemoryShop : ICollectionFixture<MemoryShopFixture>;

/// <summary>A shop without Redis in which the tests decide on payments.</summary>
public sealed class ManualMemoryShopFixture() : OwnShopFixture(() => ShopSystem.StartInMemoryAsync(isManual: true));
