using System.Net;
using System.Text.Json;

namespace AspireRedis.Shop.Tests.Support;

internal static class Problems
{
    /// <summary>Checks that a response contains problem details (RFC 9457) with a meaningful description.</summary>
    /// <returns>The problem details.</returns>
    public static async Task<JsonElement> AssertProblemAsync(this HttpResponseMessage response, HttpStatusCode status, string? type = null)
    {
        var text = await response.Content.ReadAsStringAsync();
        Assert.True(response.StatusCode == status, $"Expected {(int)status}, got {(int)response.StatusCode} {text}");
        Assert.Equal("application/problem+json", response.Content.Headers.ContentType?.MediaType);
        var problem = JsonElement.Parse(text);
        Assert.Equal((int)status, problem.GetProperty("status").GetInt32());
        Assert.False(string.IsNullOrWhiteSpace(problem.GetProperty("title").GetString()), text);
        Assert.Matches("^[0-9a-f]{32}$", problem.GetProperty("traceId").GetString());
        Assert.DoesNotContain("AspireRedis.", text, StringComparison.Ordinal);
        Assert.DoesNotContain("   at ", text, StringComparison.Ordinal);
        if (type is not null)
        {
            Assert.Equal(type, problem.GetProperty("type").GetString());
        }
        return problem;
    }

    /// <summary>Returns the keys of <c>errors</c>, or an empty list if there are none.</summary>
    public static IReadOnlyList<string> ErrorKeys(this JsonElement problem)
        => problem.TryGetProperty("errors", out var errors) ? [.. errors.EnumerateObject().Select(e => e.Name)] : [];

    /// <summary>Returns the text of <c>detail</c> and all messages of <c>errors</c>.</summary>
    public static string Messages(this JsonElement problem)
    {
        var errors = problem.TryGetProperty("errors", out var all)
            ? all.EnumerateObject().SelectMany(e => e.Value.EnumerateArray()).Select(m => m.GetString())
            : [];
        return string.Join('\n', errors.Append(problem.TryGetProperty("detail", out var detail) ? detail.GetString() : null));
    }
}
