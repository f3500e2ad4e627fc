using Microsoft.Extensions.Options;
using MimeKit;

namespace AspireRedis.Notifications;

/// <summary>
/// Writes each email to a folder as <c>EVENT-ID.eml</c> (RFC 5322). The folder never contains partial files. If the event is delivered
/// again, its file is replaced.
/// </summary>
internal sealed class PickupFolder : IMailTransport
{
    private static readonly FormatOptions s_format = InternetFormat();

    private readonly string _folder;
    private readonly TimeSpan _delay;

    public PickupFolder(IOptions<MailOptions> options, IHostEnvironment environment, ILogger<PickupFolder> logger)
    {
        _folder = Path.GetFullPath(options.Value.PickupFolder, environment.ContentRootPath);
        _delay = options.Value.PickupDelay;
        logger.LogInformation("Emails are written to the folder {Folder}, because Mail:Smtp:Host is not configured.", _folder);
    }

    public async Task<bool> SendAsync(MimeMessage mail, CancellationToken cancellationToken)
    {
        await Task.Delay(_delay, cancellationToken);
        var messageId = mail.MessageId ?? throw new ArgumentException("The email has no Message-ID.", nameof(mail));
        var id = messageId[..messageId.IndexOf('@', StringComparison.Ordinal)];
        // Creates the folder before each email, because it may have been deleted while the service was running.
        Directory.CreateDirectory(_folder);
        // The temporary file is in the same folder, because renaming is atomic only within one file system.
        var temporary = Path.Combine(_folder, $".{id}.{Guid.NewGuid():N}.tmp");
        var creation = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write, Share = FileShare.None };
        if (!OperatingSystem.IsWindows())
        {
            // An email contains the address of a customer.
            creation.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        }
        try
        {
            await using (var file = new FileStream(temporary, creation))
            {
                await mail.WriteToAsync(s_format, file, cancellationToken);
                // Flushes the file to disk. The event is acknowledged next, so a lost email would not be sent again.
                file.Flush(flushToDisk: true);
            }
            File.Move(temporary, Path.Combine(_folder, $"{id}.eml"), overwrite: true);
            return true;
        }
        catch
        {
            File.Delete(temporary);
            throw;
        }
    }

    private static FormatOptions InternetFormat()
    {
        var format = FormatOptions.Default.Clone();
        format.NewLineFormat = NewLineFormat.Dos;
        format.EnsureNewLine = true;
        return format;
    }
}
