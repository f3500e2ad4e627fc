using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Tests.Registration;

[Trait("Speed", "Fast")]
public sealed class AspireClientOptionsTests
{
    [Theory]
    [InlineData("a:1", "a:1", true)]
    [InlineData("a:1", "a:1,defaultDatabase=0,user=default", true)]
    [InlineData("redis://shop:secret@a:1/2", "a:1,defaultDatabase=2,user=shop,password=secret", true)]
    [InlineData("a:1", "b:1", false)]
    [InlineData("a:1", "a:1,defaultDatabase=1", false)]
    [InlineData("a:1,defaultDatabase=1", "a:1", false)]
    [InlineData("a:1", "a:1,user=cache,password=secret", false)]
    [InlineData("a:1,user=shop,password=secret", "a:1", false)]
    [InlineData("a:1,serviceName=shop", "a:1,serviceName=cache", false)]
    [InlineData("a:1", "a:1,channelPrefix=cache", false)]
    [InlineData("a:1", "a:1,topology=cluster", false)]
    public void Options_are_borrowed_only_for_the_same_data_and_user(string own, string client, bool isBorrowed)
        => Assert.Equal(isBorrowed, IsBorrowed(own, client));

    [Theory]
    [InlineData("a:1", "a:1", true)]
    [InlineData("a:1,user=identity", "a:1", true)]
    [InlineData("a:1,user=shop,password=secret", "a:1", false)]
    [InlineData("a:1,password=secret", "a:1", false)]
    [InlineData("a:1", "a:1,defaultDatabase=1", false)]
    public void Sign_in_with_tokens_supplies_only_a_user_that_the_library_lacks(string own, string client, bool isBorrowed)
        => Assert.Equal(isBorrowed, IsBorrowed(own, client, options => options.Defaults = new Tokens()));

    private static bool IsBorrowed(string own, string client, Action<ConfigurationOptions>? configure = null)
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration["ConnectionStrings:cache"] = client;
        builder.AddRedisClient("cache", configureOptions: configure);
        using var host = builder.Build();

        return AspireClientOptions.Find(host.Services, "redis", RedisConnectionString.Parse(own)) is not null;
    }

    private sealed class Tokens : DefaultOptionsProvider
    {
        public override string User => "identity";

        public override string Password => "token";
    }
}
