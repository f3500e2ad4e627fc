using System.ComponentModel.DataAnnotations;
using MailKit.Security;
using MimeKit;

namespace AspireRedis.Notifications;

/// <summary>The options in the configuration section <c>Mail</c>.</summary>
internal sealed class MailOptions : IValidatableObject
{
    /// <summary>Gets or sets the sender's address. Its domain is also used in Message-IDs.</summary>
    public string From { get; set; } = "AspireRedis Shop <shop@example.org>";

    /// <summary>Gets or sets the folder for emails if no SMTP server is configured, relative to the content root.</summary>
    [Required]
    public string PickupFolder { get; set; } = "mail";

    /// <summary>Gets or sets a pause before each email is written to the folder, which simulates a slow mail server. Default 0.</summary>
    public TimeSpan PickupDelay { get; set; }

    /// <summary>
    /// Gets or sets the minimum interval between two emails about unpaid orders to the same address. Default 1 h. Without this limit,
    /// anyone could send many emails to any address for free.
    /// </summary>
    [Range(typeof(TimeSpan), "00:00:01", "30.00:00:00")]
    public TimeSpan UnpaidMailInterval { get; set; } = TimeSpan.FromHours(1);

    public SmtpOptions Smtp { get; set; } = new();

    public IEnumerable<ValidationResult> Validate(ValidationContext validationContext)
    {
        if (!MailboxAddress.TryParse(From, out var from) || string.IsNullOrEmpty(from.Domain))
        {
            yield return new ValidationResult("Mail:From must be an address with a domain, like 'Shop <shop@example.org>'.");
        }
        if (Smtp.UserName.Length > 0 && Smtp.Security is not (SecureSocketOptions.StartTls or SecureSocketOptions.SslOnConnect))
        {
            yield return new ValidationResult(
                "If Mail:Smtp:UserName is set, Mail:Smtp:Security must be StartTls or SslOnConnect. Otherwise, the password could be sent "
                + "in clear text.");
        }
    }
}

/// <summary>The options in the configuration section <c>Mail:Smtp</c>.</summary>
internal sealed class SmtpOptions
{
    /// <summary>Gets or sets the SMTP server. If empty, emails are written to the folder.</summary>
    public string Host { get; set; } = "";

    public int Port { get; set; } = 587;

    public SecureSocketOptions Security { get; set; } = SecureSocketOptions.StartTls;

    /// <summary>Gets or sets the user name. If empty, the client does not authenticate.</summary>
    public string UserName { get; set; } = "";

    public string Password { get; set; } = "";

    /// <summary>Gets or sets the time limit for connecting and signing in. Default 15 s.</summary>
    public TimeSpan Timeout { get; set; } = TimeSpan.FromSeconds(15);
}
