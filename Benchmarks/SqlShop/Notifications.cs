using System.Collections.Concurrent;
using Microsoft.EntityFrameworkCore;
using MimeKit;
using Wolverine;

namespace SqlShop;

internal static class Notifications
{
    public static void Configure(WolverineOptions options, IConfiguration settings)
    {
        options.Listen("mails");
        options.Discovery.IncludeType(typeof(MailHandler));
        options.Services.AddSingleton(new PickupFolder(settings["PickupFolder"]!));
    }
}

/// <summary>The consumer <c>mailers</c>. After a crash, an email may be written twice, but with the same Message-ID.</summary>
public static class MailHandler
{
    public static async Task Handle(EmailsRequested message, ShopDb db, PickupFolder folder)
    {
        var ids = message.Emails.Select(email => email.OrderId).ToArray();
        var addresses = await db.Orders.Where(o => ids.Contains(o.Id) && o.MailedAt == null).Select(o => new { o.Id, o.Email })
            .ToDictionaryAsync(o => o.Id, o => o.Email);
        var (sent, failures) = await folder.SendAllAsync(message, addresses);
        await db.Database.ExecuteSqlAsync($"update orders set mailed_at = now() where id = any ({sent})");
        if (failures.Length > 0)
        {
            // The message is handled again, but without the emails that were sent.
            throw new AggregateException(failures);
        }
    }
}

/// <summary>Writes each email in the same steps as the Redis shop: temporary file, fsync, rename.</summary>
public sealed class PickupFolder(string folder)
{
    private readonly FormatOptions _format = new() { NewLineFormat = NewLineFormat.Dos, EnsureNewLine = true };

    /// <summary>Sends the emails of the orders that have an address.</summary>
    public async Task<(Guid[] Sent, Exception[] Failures)> SendAllAsync(EmailsRequested message, Dictionary<Guid, string> addresses)
    {
        var (sent, failures) = (new ConcurrentQueue<Guid>(), new ConcurrentQueue<Exception>());
        await Parallel.ForEachAsync(message.Emails.Where(email => addresses.ContainsKey(email.OrderId)),
            new ParallelOptions { MaxDegreeOfParallelism = 32 }, async (email, _) =>
            {
                try
                {
                    await SendAsync(email, addresses[email.OrderId]);
                    sent.Enqueue(email.OrderId);
                }
                catch (Exception e)
                {
                    failures.Enqueue(e);
                }
            });
        return ([.. sent], [.. failures]);
    }

    private async Task SendAsync(Email email, string address)
    {
        var id = $"{email.OrderId:N}";
        using var mail = new MimeMessage
        {
            MessageId = $"{id}@example.org",
            Subject = email.Subject,
            Body = new TextPart("plain") { Text = email.Body },
        };
        mail.From.Add(new MailboxAddress("PostgreSQL Shop", "shop@example.org"));
        mail.To.Add(MailboxAddress.Parse(address));
        mail.Headers.Add("X-Order-Id", id);
        mail.Headers.Add("Auto-Submitted", "auto-generated");
        mail.Prepare(EncodingConstraint.SevenBit);

        Directory.CreateDirectory(folder);
        var temporary = Path.Combine(folder, $".{id}.{Guid.NewGuid():N}.tmp");
        try
        {
            await using (var file = new FileStream(temporary, FileMode.CreateNew, FileAccess.Write, FileShare.None))
            {
                await mail.WriteToAsync(_format, file);
                file.Flush(flushToDisk: true);
            }
            File.Move(temporary, Path.Combine(folder, $"{id}.eml"), overwrite: true);
        }
        catch
        {
            File.Delete(temporary);
            throw;
        }
    }
}
