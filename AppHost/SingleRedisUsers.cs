using AspireRedis.Contracts;
using StackExchange.Redis;

namespace AspireRedis.AppHost;

/// <summary>
/// Adds a Redis user for each service if the topology is <c>single</c>. Aspire's Redis resource itself supports only one password.
/// </summary>
internal static class SingleRedisUsers
{
    /// <summary>Creates the users each time the server starts, and before the services that depend on the server are started.</summary>
    public static IResourceBuilder<RedisResource> WithShopUsers(this IResourceBuilder<RedisResource> redis)
    {
        foreach (var service in ShopService.All)
        {
            redis.WithAnnotation(new User(redis.Resource, service, ParameterResourceBuilderExtensions.CreateDefaultPasswordParameter(
                redis.ApplicationBuilder, $"{redis.Resource.Name}-{service.User}-password", special: false)));
        }
        return redis.OnResourceReady(async (resource, _, token) =>
        {
            await using var connection = await ConnectionMultiplexer.ConnectAsync((await resource.GetConnectionStringAsync(token))!);
            foreach (var user in resource.Annotations.OfType<User>())
            {
                await connection.GetDatabase().ExecuteAsync("ACL",
                    ["SETUSER", user.Service.User, "reset", "on", $">{await user.Password.GetValueAsync(token)}", .. $"{user.Service.Rules}".Split(' ')]);
            }
        });
    }

    /// <summary>Returns the Redis resource with the connection string for one of these users.</summary>
    public static IResourceBuilder<IResourceWithConnectionString> AsUser(this IResourceBuilder<RedisResource> redis, string user)
        => redis.ApplicationBuilder.CreateResourceBuilder(redis.Resource.Annotations.OfType<User>().First(u => u.Service.User == user));

    private sealed class User(RedisResource redis, ShopService service, ParameterResource password)
        : Resource(redis.Name), IResourceAnnotation, IResourceWithConnectionString
    {
        public ShopService Service => service;

        public ParameterResource Password => password;

        // In a connection string, the last password counts.
        public ReferenceExpression ConnectionStringExpression
            => ReferenceExpression.Create($"{redis.ConnectionStringExpression},user={service.User},password={password}");
    }
}
