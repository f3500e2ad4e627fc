using AspireRedis.Hosting;

var builder = DistributedApplication.CreateBuilder(args);
var redis = builder.AddRedisSentinel("redis").WithReplicas(2).WithSentinels(3).WithPassword();
builder.AddDotnetProject("api", "../Api/Api.csproj").WithReference(redis).WaitFor(redis);
builder.Build().Run();
