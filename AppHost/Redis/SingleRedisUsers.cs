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
            var password = ParameterResourceBuilderExtensions.CreateDefaultPasswordParameter(
                redis.ApplicationBuilder,
                $"{redis.Resource.Name}-{service.User}-password",
                special: false);
            redis.WithAnnotation(new User(redis.Resource, service, password));
        }
        return redis.OnResourceReady(async (resource, _, token) =>
        {
            var connectionString = await resource.GetConnectionStringAsync(token);
            await using var connection = await ConnectionMultiplexer.ConnectAsync(connectionString!);
            var database = connection.GetDatabase();
            foreach (var user in resource.Annotations.OfType<User>())
            {
                var password = await user.Password.GetValueAsync(token);
                var rules = $"{user.Service.Rules}".Split(' ');
                await database.ExecuteAsync("ACL", ["SETUSER", user.Service.User, "reset", "on", $">{password}", .. rules]);
            }
        });
    }

    /// <summary>Returns the Redis resource with the connection string for one of these users.</summary>
    public static IResourceBuilder<IResourceWithConnectionString> AsUser(
        this IResourceBuilder<RedisResource> redis,
        string name)
    {
        var user = redis.Resource.Annotations
            .OfType<User>()
            .First(candidate => candidate.Service.User == name);
        return redis.ApplicationBuilder.CreateResourceBuilder(user);
    }

    private sealed class User(RedisResource redis, ShopService service, ParameterResource password)
        : Resource(redis.Name), IResourceAnnotation, IResourceWithConnectionString
    {
        public ShopService Service => service;

        public ParameterResource Password => password;

        // The resource's own connection string contains the administrator's password.
        public ReferenceExpression ConnectionStringExpression
        {
            get
            {
                var address = redis.PrimaryEndpoint.Property(EndpointProperty.HostAndPort);
                var tls = redis.PrimaryEndpoint.GetTlsValue(ReferenceExpression.Create($",ssl=true"), ReferenceExpression.Empty);
                return ReferenceExpression.Create($"{address}{tls},user={service.User},password={password}");
            }
        }
    }
}
