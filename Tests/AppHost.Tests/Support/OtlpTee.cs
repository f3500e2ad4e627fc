using System.Collections.Concurrent;
using System.Text;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace AspireRedis.AppHost.Tests.Support;

/// <summary>
/// A telemetry proxy (OTLP over HTTP, protobuf) between the services and the dashboard. It forwards all data and records the values of the
/// metrics, which the dashboard's API does not provide.
/// </summary>
internal sealed class OtlpTee : IAsyncDisposable
{
    private readonly WebApplication _app;
    private readonly HttpClient _http = new();
    private readonly TaskCompletionSource<Uri> _dashboard = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private OtlpTee(WebApplication app) => _app = app;

    public string Url => _app.Urls.Single();

    /// <summary>Gets the highest value of each metric received so far. It is 0 for histograms and fractional metrics.</summary>
    public ConcurrentDictionary<string, long> Peaks { get; } = [];

    public static async Task<OtlpTee> StartAsync()
    {
        var builder = TestHost.CreateWebBuilder();
        var app = builder.Build();
        var tee = new OtlpTee(app);
        app.MapPost("/v1/{signal}", tee.ReceiveAsync);
        await app.StartAsync();
        return tee;
    }

    public void ForwardTo(Uri dashboard) => _dashboard.TrySetResult(dashboard);

    public async ValueTask DisposeAsync()
    {
        _dashboard.TrySetCanceled();
        await _app.DisposeAsync();
        _http.Dispose();
    }

    private async Task ReceiveAsync(string signal, HttpContext context)
    {
        using var body = new MemoryStream();
        await context.Request.Body.CopyToAsync(body, context.RequestAborted);
        var bytes = body.ToArray();
        if (signal == "metrics")
        {
            foreach (var (name, value) in MetricsIn(bytes))
            {
                Peaks.AddOrUpdate(name, value, (_, peak) => Math.Max(peak, value));
            }
        }

        // Does not wait for the dashboard. A service drops an export after ten seconds, and the dashboard may take longer to start.
        _ = ForwardAsync(signal, bytes, context.Request.ContentType,
            [.. context.Request.Headers.Where(h => h.Key.StartsWith("x-otlp", StringComparison.OrdinalIgnoreCase))]);
        context.Response.ContentType = "application/x-protobuf";
    }

    private async Task ForwardAsync(string signal, byte[] bytes, string? contentType, List<KeyValuePair<string, StringValues>> headers)
    {
        var dashboard = await _dashboard.Task;
        using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(dashboard, $"/v1/{signal}"));
        request.Content = new ByteArrayContent(bytes);
        request.Content.Headers.TryAddWithoutValidation("Content-Type", contentType);
        foreach (var header in headers)
        {
            request.Headers.TryAddWithoutValidation(header.Key, header.Value.ToArray());
        }
        using var response = await _http.SendAsync(request);
    }

    /// <summary>
    /// Reads an ExportMetricsServiceRequest. Its field numbers are: resource_metrics 1, scope_metrics 2, metrics 2, name 1, gauge 5, sum 7,
    /// data_points 1, as_int 6.
    /// </summary>
    private static IEnumerable<(string Name, long Value)> MetricsIn(byte[] request)
        => from resource in Field(request, 1)
           from scope in Field(resource, 2)
           from metric in Field(scope, 2)
           let values = Field(metric, 5).Concat(Field(metric, 7)).SelectMany(data => Field(data, 1)).SelectMany(point => Field(point, 6))
           select (Encoding.UTF8.GetString(Field(metric, 1)[0].Span), values.Select(v => BitConverter.ToInt64(v.Span)).Append(0).Max());

    /// <summary>Returns all values of a length-delimited or 64-bit field in a protobuf message.</summary>
    private static List<ReadOnlyMemory<byte>> Field(ReadOnlyMemory<byte> message, int wanted)
    {
        var found = new List<ReadOnlyMemory<byte>>();
        var position = 0;
        while (position < message.Length)
        {
            var tag = Varint(message.Span, ref position);
            switch (tag & 7)
            {
                case 0:
                    Varint(message.Span, ref position);
                    break;
                case 5:
                    position += 4;
                    break;
                default:
                    var length = (tag & 7) == 1 ? 8 : (int)Varint(message.Span, ref position);
                    if ((int)(tag >> 3) == wanted)
                    {
                        found.Add(message.Slice(position, length));
                    }
                    position += length;
                    break;
            }
        }
        return found;
    }

    private static ulong Varint(ReadOnlySpan<byte> bytes, ref int position)
    {
        ulong value = 0;
        for (var shift = 0; ; shift += 7)
        {
            var part = bytes[position++];
            value |= (ulong)(part & 0x7f) << shift;
            if (part < 0x80)
            {
                return value;
            }
        }
    }
}
