using System.Threading.Channels;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Features.Channels;

/// <summary>Tests a channel handler whose service has started without Redis.</summary>
public sealed class LateSubscriptionTests
{
    [Fact]
    public async Task Messages_wait_until_the_handler_has_handled_the_first_gap()
    {
        await using var own = await OwnServers.StartAsync();
        own.Server.Kill();
        var handler = new Handler();
        await using var host = await TestHost.StartAsync(
            $"{own.ConnectionString},connectTimeout=200", app => app.AddChannelHandler<Audited, Handler>().Services.AddSingleton(handler));
        await own.Server.StartAsync();
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        var calls = handler.Calls.Reader;
        Assert.Equal("failure", await calls.ReadAsync(bound.Token));

        await host.Get<IChannels>().BroadcastAsync(new Audited("first"));
        await host.Get<IChannels>().BroadcastAsync(new Audited("second"));
        handler.IsRepaired = true;

        var successes = calls.ReadAllAsync(bound.Token).Where(call => call != "failure");
        Assert.Equal(["gap", "first", "second"], await successes.Distinct().Take(3).ToListAsync());
    }

    private sealed class Handler : IChannelHandler<Audited>
    {
        public Channel<string> Calls { get; } = Channel.CreateUnbounded<string>();

        public bool IsRepaired { get; set; }

        public Task HandleAsync(Audited message, CancellationToken cancellationToken)
            => Calls.Writer.WriteAsync(message.Note, cancellationToken).AsTask();

        public Task HandleGapAsync(ChannelGap gap, CancellationToken cancellationToken)
        {
            if (IsRepaired)
            {
                return Calls.Writer.WriteAsync("gap", cancellationToken).AsTask();
            }

            Calls.Writer.TryWrite("failure");
            throw new InvalidOperationException("The data could not be loaded.");
        }
    }
}
