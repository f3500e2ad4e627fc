using AspireRedis.Coordination;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;

namespace AspireRedis.AspNetCore;

/// <summary>
/// Binds the options of a consumer group to the section <c>Consumer</c>, and then to <c>Consumer:GROUP</c>.
/// </summary>
internal sealed class ConsumerSettings(IConfiguration configuration) : IPostConfigureOptions<ConsumerGroupOptions>
{
    public void PostConfigure(string? name, ConsumerGroupOptions options)
    {
        var section = configuration.GetSection("Consumer");
        section.Bind(options);
        section.GetSection(name ?? "").Bind(options);
    }
}
