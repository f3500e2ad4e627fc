using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;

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
            return await new Pseudonyms(instance.GetRequiredService<IRedisStore>()).OfAsync(text, CancellationToken.None);
        }
    }
}
