using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Makes each new connection use the application's current user name and password. Connections are created from copies
/// of the options. Without this class, they would keep the old password after a change.
/// </summary>
internal sealed class CurrentCredentials : DefaultOptionsProvider
{
    private readonly ConfigurationOptions _source;
    private readonly bool _isForSentinel;

    private CurrentCredentials(ConfigurationOptions source, bool isForSentinel)
    {
        _source = source;
        _isForSentinel = isForSentinel;
    }

    public override string? User => _isForSentinel ? _source.SentinelUser : _source.User;

    public override string? Password => _isForSentinel ? _source.SentinelPassword : _source.Password;

    public override CommandMap? CommandMap => _source.Defaults.CommandMap;

    public override Proxy Proxy => _source.Defaults.Proxy;

    /// <summary>Returns a copy of the options that always has the current credentials of the original.</summary>
    public static ConfigurationOptions Copy(ConfigurationOptions source)
    {
        var copy = source.Clone();

        // The default value depends on the provider, which is replaced below.
        copy.Ssl = source.Ssl;
        Use(copy, new CurrentCredentials(source, isForSentinel: false));
        if (source.Defaults.Password is not null)
        {
            // The password is a token that expires. The provider can sign in again only on the connection for commands,
            // so the subscriptions must share it.
            copy.Protocol ??= RedisProtocol.Resp3;
            copy.SharedSubscriptionConnection = true;
        }

        return copy;
    }

    /// <summary>Makes the options use the credentials for Sentinels.</summary>
    public static void UseForSentinel(ConfigurationOptions options)
    {
        var source = options.Defaults is CurrentCredentials current ? current._source : options.Clone();
        Use(options, new CurrentCredentials(source, isForSentinel: true));
    }

    public override bool GetDefaultSsl(EndPointCollection endPoints) => _source.Defaults.GetDefaultSsl(endPoints);

    public override string? GetSslHostFromEndpoints(EndPointCollection endPoints)
        => _source.Defaults.GetSslHostFromEndpoints(endPoints);

    public override Task AfterConnectAsync(ConnectionMultiplexer multiplexer, Action<string> log)
        => _source.Defaults.AfterConnectAsync(multiplexer, log);

    private static void Use(ConfigurationOptions options, CurrentCredentials credentials)
    {
        options.Defaults = credentials;

        // Credentials in the options themselves would take precedence.
        options.User = null;
        options.Password = null;
        options.SentinelUser = null;
        options.SentinelPassword = null;
    }
}
