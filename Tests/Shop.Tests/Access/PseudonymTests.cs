using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Shop.Tests.Access;

[Trait("Speed", "Fast")]
public sealed class PseudonymTests
{
    [Fact]
    public async Task Only_instances_with_the_same_key_can_compute_a_pseudonym()
    {
        var redis = new InMemoryRedis(TimeProvider.System);

        var pseudonym = await ComputeAsync("caller-key", "10.0.0.1");

        Assert.Equal(pseudonym, await ComputeAsync("caller-key", "10.0.0.1"));
        Assert.NotEqual(pseudonym, await ComputeAsync("caller-key", "10.0.0.2"));
        Assert.NotEqual(pseudonym, await ComputeAsync("other-key", "10.0.0.1"));

        async Task<string> ComputeAsync(string name, string text)
        {
            var services = new ServiceCollection();
            services.AddRedisCoordinationCore().Record<PseudonymKey>(record => record.Name(name));
            await using var instance = services.UseInMemoryRedis(redis).BuildServiceProvider();
            var pseudonyms = new Pseudonyms(instance.GetRequiredService<IRedisStore>(), TimeProvider.System);
            return await pseudonyms.OfAsync(text, CancellationToken.None);
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Instances_agree_again_after_Redis_has_lost_the_key(bool isNewInstanceFirst)
    {
        var clock = new FakeTimeProvider();
        var services = new ServiceCollection();
        services.AddRedisCoordinationCore().Record<PseudonymKey>(record => record.Name("caller-key"));
        await using var provider = services.UseInMemoryRedis(new InMemoryRedis(TimeProvider.System)).BuildServiceProvider();
        var store = provider.GetRequiredService<IRedisStore>();
        var oldInstance = new Pseudonyms(store, clock);
        var newInstance = new Pseudonyms(store, clock);
        var before = await ComputeAsync(oldInstance);

        await store.TransactAsync(tx =>
        {
            tx.Delete<PseudonymKey>("current");
            return Task.CompletedTask;
        });
        clock.Advance(TimeSpan.FromMinutes(2));
        var after = await ComputeAsync(isNewInstanceFirst ? newInstance : oldInstance);

        Assert.Equal(isNewInstanceFirst, after != before);
        Assert.Equal(after, await ComputeAsync(oldInstance));
        Assert.Equal(after, await ComputeAsync(newInstance));

        static Task<string> ComputeAsync(Pseudonyms instance) => instance.OfAsync("10.0.0.1", CancellationToken.None);
    }
}
