using System.Runtime.CompilerServices;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Notifications;
using Microsoft.Extensions.Options;

namespace AspireRedis.Shop.Tests.Notifications;

[Trait("Speed", "Fast")]
public sealed class MimeMessageFactoryTests
{
    [Fact]
    public void Factory_keeps_no_reference_to_a_created_message()
    {
        var composer = new MimeMessageFactory(Options.Create(new MailOptions()));

        var mail = Compose(composer);
        GC.Collect();
        GC.WaitForPendingFinalizers();
        GC.Collect();

        Assert.False(mail.IsAlive);
        GC.KeepAlive(composer);
    }

    // Not inlined, so that no local variable in the test keeps the email alive.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static WeakReference Compose(MimeMessageFactory composer)
    {
        var context = new EventContext("event");
        using var mail = composer.Create(new EmailRequested("order", "Your order", "Thank you."), context, "a@example.org");
        return new WeakReference(mail);
    }
}
