using System.Net;
using System.Net.ServerSentEvents;
using System.Text.Json;
using Xunit;

namespace AspireRedis.Harness;

/// <summary>A Server-Sent Events client that records all received events.</summary>
public sealed class LiveStream : IAsyncDisposable
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(90);

    private readonly Lock _lock = new();
    private readonly List<SseItem<string>> _events = [];
    private readonly CancellationTokenSource _closing = new();
    private readonly HttpResponseMessage _response;

    private LiveStream(HttpResponseMessage response)
    {
        _response = response;
        Reading = Task.Run(ReadAsync);
    }

    /// <summary>Gets the task that completes when the server ends the stream or the connection is lost.</summary>
    public Task Reading { get; }

    /// <summary>Gets the error that ended the connection, or null if there was none.</summary>
    public Exception? Lost { get; private set; }

    public IReadOnlyList<SseItem<string>> Events
    {
        get
        {
            lock (_lock)
            {
                return [.. _events];
            }
        }
    }

    /// <summary>Gets the last received event ID, which a browser sends when it reconnects.</summary>
    public string? LastEventId => Events.LastOrDefault(e => e.EventId is not null).EventId;

    public static async Task<LiveStream> OpenAsync(HttpClient http, string path, string? lastEventId = null)
    {
        HttpResponseMessage response = null!;
        // The service returns 503 until it is connected to Redis, which can take a while on a busy machine.
        await Eventually.HoldsAsync(
            async () =>
            {
                response = await SendAsync(http, path, lastEventId);
                Assert.True(response.StatusCode != HttpStatusCode.ServiceUnavailable, response.IsSuccessStatusCode ? ""
                    : await response.Content.ReadAsStringAsync());
            },
            $"{path} answers", s_bound);
        Assert.True(response.StatusCode == HttpStatusCode.OK, $"{(int)response.StatusCode}");
        Assert.Equal("text/event-stream", response.Content.Headers.ContentType?.MediaType);
        return new LiveStream(response);
    }

    public static Task<HttpResponseMessage> SendAsync(HttpClient http, string path, string? lastEventId)
    {
        var request = new HttpRequestMessage(HttpMethod.Get, path);
        if (lastEventId is not null)
        {
            Assert.True(request.Headers.TryAddWithoutValidation("Last-Event-ID", lastEventId));
        }
        return http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead);
    }

    /// <summary>Returns the JSON data of all received events of the given type.</summary>
    public IReadOnlyList<JsonElement> Data(string type)
        => [.. Events.Where(e => e.EventType == type).Select(e => JsonElement.Parse(e.Data))];

    /// <summary>Returns a product's stock levels in the order received, without consecutive duplicates.</summary>
    public IReadOnlyList<int> StocksOf(string sku)
    {
        var stocks = Data("product").Where(d => d.GetProperty("sku").GetString() == sku).Select(d => d.GetProperty("available").GetInt32())
            .ToList();
        return [.. stocks.Where((stock, i) => i == 0 || stock != stocks[i - 1])];
    }

    public IReadOnlyList<string?> Statuses() => [.. Data("order").Select(d => d.GetProperty("status").GetString())];

    public Task WaitForAsync(Func<LiveStream, bool> condition, string what)
        => Eventually.HoldsAsync(
            () =>
            {
                Assert.True(condition(this), string.Join('\n', Events.TakeLast(20).Select(e => $"{e.EventId} {e.EventType} {e.Data}"))
                    + (Reading.IsCompleted ? $"\nand then the stream ended. {Lost?.Message}" : ""));
                return Task.CompletedTask;
            },
            what, s_bound);

    public async ValueTask DisposeAsync()
    {
        await _closing.CancelAsync();
        _response.Dispose();
        await Reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _closing.Dispose();
    }

    private async Task ReadAsync()
    {
        try
        {
            await using var stream = await _response.Content.ReadAsStreamAsync(_closing.Token);
            await foreach (var item in SseParser.Create(stream).EnumerateAsync(_closing.Token))
            {
                lock (_lock)
                {
                    _events.Add(item);
                }
            }
        }
        catch (Exception e) when (e is OperationCanceledException or IOException or HttpRequestException)
        {
            Lost = e;
        }
    }
}
