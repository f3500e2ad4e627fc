using System.Security.Cryptography;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.IdentityModel.JsonWebTokens;
using Microsoft.IdentityModel.Tokens;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>A minimal OpenID Connect issuer that serves its configuration and keys.</summary>
internal sealed class TokenIssuer : IAsyncDisposable
{
    public const string Audience = "shop";

    private readonly RSA _rsa = RSA.Create(2048);
    private readonly RsaSecurityKey _key;
    private readonly WebApplication _app;

    private TokenIssuer(WebApplication app)
    {
        _app = app;
        _key = new RsaSecurityKey(_rsa) { KeyId = "1" };
        Url = ShopServices.NewUrl();
        app.Urls.Add(Url);
        var jwk = JsonWebKeyConverter.ConvertFromRSASecurityKey(new RsaSecurityKey(_rsa.ExportParameters(includePrivateParameters: false)) { KeyId = "1" });
        app.MapGet("/.well-known/openid-configuration", () => TypedResults.Json(
            new Dictionary<string, string> { ["issuer"] = Url, ["jwks_uri"] = $"{Url}/keys" }));
        app.MapGet("/keys", () => TypedResults.Json(new { keys = new[] { new { jwk.Kty, jwk.Kid, jwk.N, jwk.E, use = "sig" } } }));
    }

    public string Url { get; }

    public static async Task<TokenIssuer> StartAsync()
    {
        var builder = TestHost.CreateWebBuilder();
        var issuer = new TokenIssuer(builder.Build());
        await issuer._app.StartAsync();
        return issuer;
    }

    /// <summary>Issues a token for a subject.</summary>
    public string Issue(string subject, string scope = "", string audience = Audience, string? issuer = null, int expiresInMinutes = 5,
        SecurityKey? key = null, object? scp = null)
        => new JsonWebTokenHandler { SetDefaultTimesOnTokenCreation = false }.CreateToken(new SecurityTokenDescriptor
        {
            Issuer = issuer ?? Url,
            Audience = audience,
            Expires = DateTime.UtcNow.AddMinutes(expiresInMinutes),
            Claims = new Dictionary<string, object> { ["sub"] = subject, [scp is null ? "scope" : "scp"] = scp ?? scope },
            SigningCredentials = new SigningCredentials(key ?? _key, SecurityAlgorithms.RsaSha256),
        });

    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        _rsa.Dispose();
    }
}
